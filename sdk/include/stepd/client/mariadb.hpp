#pragma once

#include <mysql.h>

#include <stepd/client/database.hpp>
#include <stepd/client/errors.hpp>
#include <string>
#include <utility>

/// For applications that speak to MariaDB or MySQL by its C library. Link that, too.
namespace stepd::client {

/// A connection to MariaDB or MySQL, which stays the caller's.
class MariaDb final : public Database {
 public:
  /// `name` is what stepd's configuration calls the database.
  MariaDb(MYSQL* connection, std::string name) : connection_(connection), name_(std::move(name)) {}

  [[nodiscard]] const std::string& name() const override { return name_; }
  [[nodiscard]] bool is_bundled() const override { return true; }
  [[nodiscard]] bool in_transaction() const override {
    return (connection_->server_status & SERVER_STATUS_IN_TRANS) != 0 && !has_ended();
  }
  /// Whether what is written now is committed at once.
  [[nodiscard]] bool commits_each() const {
    constexpr unsigned int both = SERVER_STATUS_IN_TRANS | SERVER_STATUS_AUTOCOMMIT;
    return (connection_->server_status & both) == SERVER_STATUS_AUTOCOMMIT;
  }
  void begin() const override { run("START TRANSACTION"); }
  std::int64_t run(const std::string& sql) const override {
    if (mysql_real_query(connection_, sql.data(), sql.size()) != 0) throw_failure();
    MYSQL_RES* const found = mysql_store_result(connection_);
    const auto rows = found == nullptr ? mysql_affected_rows(connection_) : mysql_num_rows(found);
    if (found != nullptr) mysql_free_result(found);
    return static_cast<std::int64_t>(rows);
  }
  [[nodiscard]] bool may_decide_rows() const override {
    if (mysql_query(connection_, "UPDATE stepd_once SET state = state WHERE 1 = 0") == 0)
      return true;
    const unsigned int code = mysql_errno(connection_);
    if (code == table_missing) return true;  // The insert's error names the remedy.
    if (code != table_denied && code != column_denied) throw_failure();
    return false;
  }
  [[nodiscard]] bool commit() const override {
    if (mysql_real_query(connection_, "COMMIT", 6) == 0) return true;
    // All but a lost deadlock, by which Galera refuses, leaves open what has happened.
    if (mysql_errno(connection_) == deadlock) throw_failure();
    return false;
  }
  void roll_back() const noexcept override { mysql_rollback(connection_); }

 private:
  static constexpr unsigned int duplicate = 1062;
  static constexpr unsigned int table_denied = 1142;
  static constexpr unsigned int column_denied = 1143;
  static constexpr unsigned int table_missing = 1146;
  static constexpr unsigned int deadlock = 1213;
  static constexpr unsigned int gone = 2006;
  static constexpr unsigned int lost = 2013;

  /// The library leaves the status of such a connection as it was.
  [[nodiscard]] bool has_ended() const {
    const unsigned int code = mysql_errno(connection_);
    return code == gone || code == lost;
  }

  [[noreturn]] void throw_failure() const {
    const unsigned int code = mysql_errno(connection_);
    const Refusal refusal =
        Refusal::own(std::to_string(code), std::string("MariaDB: ") + mysql_error(connection_));
    if (code == duplicate || code == deadlock) throw RowTaken(refusal);
    throw DatabaseFailed(refusal);
  }

  MYSQL* connection_;
  std::string name_;
};

/// What stands for a `MYSQL*` in `write_row`.
template <>
struct DatabaseOf<MYSQL*> {
  using type = MariaDb;  ///< a connection of the C library's
};

}  // namespace stepd::client
