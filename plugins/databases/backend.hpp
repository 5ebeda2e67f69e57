#pragma once

#include <cstdint>
#include <optional>
#include <stepd/once.hpp>
#include <string>
#include <vector>

#include "plugins/databases/outbox_rows.hpp"
#include "plugins/databases/pool.hpp"

namespace databases {

/// Whether the table `stepd_once` of a database can be used.
enum class Standing : std::uint8_t { ready, missing, other_name, other_version };

struct Inspection {
  Standing standing = Standing::missing;
  std::string names{};     // that the table gives its database
  std::string renaming{};  // the statement that corrects another name
};

struct StoredRow {
  std::string state;
  std::optional<std::string> output{};  // JSON; an empty string if it cannot be decoded
};

/// Part of `stepd_once`, by key, from which old rows are removed in one operation.
struct TidyBatch {
  static constexpr int rows_max = 5'000;

  std::string after;
  std::optional<std::string> last{};  // nothing: up to the end
  std::int64_t before_unix_ms = 0;
};

/// How one kind of database stores `stepd_once` and `stepd_outbox`. The steps are written against
/// this interface. Any thread may call it. Functions that reach the database throw SqlError.
class Backend {
 public:
  Backend() = default;
  Backend(const Backend&) = delete;
  Backend& operator=(const Backend&) = delete;
  virtual ~Backend() = default;

  /// The script that `stepctl database table` prints.
  [[nodiscard]] virtual std::string definition(const Address& address) const = 0;
  /// Throws stepd::Refused for a job's statement that cannot run as written. `where` begins the
  /// message.
  virtual void check_statement(const std::string& statement, const std::string& where) const = 0;

  // These need an open transaction.

  /// False if the table does not have this database's name.
  [[nodiscard]] virtual bool insert(Session& session, const stepd::OnceRow& row) const = 0;
  virtual void set_output(Session& session, const std::string& key,
                          const std::string& json) const = 0;
  /// False if the row is not `done`.
  [[nodiscard]] virtual bool undo(Session& session, const std::string& key) const = 0;
  /// The tenant's first rows, by their numbers: as many as one call can publish. The transaction
  /// is one of `begin_reading`.
  [[nodiscard]] virtual std::vector<OutboxRow> first_rows(Connection& connection,
                                                          const Address& address,
                                                          const std::string& tenant) const = 0;

  // These must be called outside a transaction, and have ended their own when they return.

  /// Writes a check-back's row durably. If it returns false, `insert` finds out why it did not.
  [[nodiscard]] virtual bool write_void(Pool& pool, const Address& address,
                                        const stepd::OnceRow& row) = 0;
  /// Whether a check-back calls `find` before it writes, and so needs no lock if the row is there.
  [[nodiscard]] virtual bool reads_first() const { return true; }
  /// Returns only what is committed durably.
  [[nodiscard]] virtual std::optional<StoredRow> find(Session& session,
                                                      const std::string& key) const = 0;
  [[nodiscard]] virtual Inspection inspect(Session& session) const = 0;
  /// The last key of the batch that follows `after`; nothing if less than a full batch is left.
  [[nodiscard]] virtual std::optional<std::string> end_of_batch(Session& session,
                                                                const std::string& after) const = 0;
  /// Returns the number of removed rows.
  [[nodiscard]] virtual std::int64_t delete_batch(Session& session,
                                                  const TidyBatch& batch) const = 0;
  /// Skips outbox rows that are already gone.
  virtual void remove_rows(Session& session, const std::vector<RowName>& rows) const = 0;
  /// Whether the outbox exists. Asking leaves no error in the server's log.
  [[nodiscard]] virtual bool has_outbox(Session& session) const = 0;
  /// Throws SqlError if outbox rows could not be fetched and removed.
  virtual void require_outbox(Session& session) const = 0;
};

}  // namespace databases
