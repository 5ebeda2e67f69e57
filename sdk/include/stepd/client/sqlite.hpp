#pragma once

#include <sqlite3.h>

#include <stepd/client/database.hpp>
#include <stepd/client/errors.hpp>
#include <string>
#include <utility>

/// For applications that keep a file of SQLite's. Link that, too.
namespace stepd::client {

/// A connection to a database of SQLite's, which stays the caller's. How long it waits for a lock
/// is its `sqlite3_busy_timeout`.
class Sqlite final : public Database {
 public:
  /// `name` is what stepd's configuration calls the database.
  Sqlite(sqlite3* connection, std::string name) : connection_(connection), name_(std::move(name)) {}

  [[nodiscard]] const std::string& name() const override { return name_; }
  [[nodiscard]] bool is_bundled() const override { return true; }
  [[nodiscard]] bool in_transaction() const override {
    return sqlite3_get_autocommit(connection_) == 0;
  }
  /// Whether what is written now is committed at once.
  [[nodiscard]] bool commits_each() const { return !in_transaction(); }
  /// Refuses a connection whose commits a power cut may take back: a job would be left without its
  /// order.
  void begin() const override {
    const std::string syncs = pragma("synchronous");
    if (syncs < "1" || (syncs == "1" && pragma("journal_mode") == "wal")) {
      throw DatabaseFailed(Refusal::own(
          "not_durable",
          "a power cut may take back what this connection commits: run PRAGMA synchronous = FULL"));
    }
    run("BEGIN IMMEDIATE");
  }
  std::int64_t run(const std::string& sql) const override {
    sqlite3_stmt* statement = nullptr;
    int result = sqlite3_prepare_v2(connection_, sql.c_str(), -1, &statement, nullptr);
    std::int64_t found = 0;
    if (result == SQLITE_OK) {
      while ((result = sqlite3_step(statement)) == SQLITE_ROW) ++found;
    }
    const bool reads = statement != nullptr && sqlite3_stmt_readonly(statement) != 0;
    sqlite3_finalize(statement);
    if (result != SQLITE_DONE) throw_failure();
    return reads ? found : sqlite3_changes(connection_);
  }
  /// In two statements. An insert from a selection of the same table has SQLite make a temporary
  /// one, which takes as long as all else of a small transaction.
  std::int64_t insert(const OnceRow& row) const override {
    if (run("SELECT 1 FROM stepd_once WHERE " + stepd::detail::is_name(name_)) != 1) return 0;
    return run("INSERT INTO stepd_once VALUES (" + stepd::detail::values_of(row) + ")");
  }
  [[nodiscard]] bool commit() const override {
    const int result = sqlite3_exec(connection_, "COMMIT", nullptr, nullptr, nullptr) & 0xff;
    // Others leave the transaction open; what a failing disk has kept only the file can tell.
    if (result == SQLITE_BUSY || result == SQLITE_CONSTRAINT) throw_failure();
    return result == SQLITE_OK;
  }
  void roll_back() const noexcept override {
    if (in_transaction()) sqlite3_exec(connection_, "ROLLBACK", nullptr, nullptr, nullptr);
  }

 private:
  [[nodiscard]] std::string pragma(const std::string& name) const {
    std::string value;
    const auto take = [](void* into, int, char** values, char**) {
      *static_cast<std::string*>(into) = values[0] == nullptr ? "" : values[0];
      return 0;
    };
    sqlite3_exec(connection_, ("PRAGMA " + name).c_str(), take, &value, nullptr);
    return value;
  }
  [[noreturn]] void throw_failure() const {
    const int code = sqlite3_extended_errcode(connection_);
    const Refusal refusal =
        Refusal::own(std::to_string(code), std::string("SQLite: ") + sqlite3_errmsg(connection_));
    const bool taken = code == SQLITE_CONSTRAINT_PRIMARYKEY || code == SQLITE_CONSTRAINT_UNIQUE;
    // In WAL, a transaction that has read before another one wrote can write nothing any more.
    if (taken || code == SQLITE_BUSY_SNAPSHOT) throw RowTaken(refusal);
    throw DatabaseFailed(refusal);
  }

  sqlite3* connection_;
  std::string name_;
};

/// What stands for a `sqlite3*` in `write_row`.
template <>
struct DatabaseOf<sqlite3*> {
  using type = Sqlite;  ///< a connection of SQLite's
};

}  // namespace stepd::client
