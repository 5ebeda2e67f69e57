#pragma once

#include <cstdint>
#include <stepd/once.hpp>
#include <stepd/outbox.hpp>
#include <string>

namespace stepd::client {
namespace detail {

[[nodiscard]] inline std::string output_statement(const std::string& execute_key,
                                                  const std::string& json) {
  return json.empty() ? once_select(execute_key, "") : once_set_output(execute_key, "", json);
}

[[nodiscard]] inline std::string output_literal(const std::string& json) {
  return json.empty() ? "NULL" : "'" + stepd::detail::base64_of(json) + "'";
}

}  // namespace detail

/// Ends the pending state, `undone`, in which `Client::transaction` keeps its row while the body
/// runs. A body that commits by itself therefore starts no job.
struct RowDecision {
  std::string execute_key;  ///< of the row
  std::string state;        ///< "done" or "void"
  std::string output;       ///< JSON; empty: none
  /// The output that the pending row must have. It tells apart concurrent runs with one key.
  std::string pending_output;
};

/// A connection to the application's own database, and what stepd's configuration calls that.
/// `Postgres`, `MariaDb`, `MongoDb` and `Sqlite` are ready to use; derive from it to give
/// `Client::transaction` another library.
class Database {
 public:
  Database() = default;
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;
  virtual ~Database() = default;

  /// What stepd's configuration calls it: "orders-acme".
  [[nodiscard]] virtual const std::string& name() const = 0;
  /// Whether what is written now waits for a COMMIT. One that can only be rolled back counts as not
  /// open.
  [[nodiscard]] virtual bool in_transaction() const = 0;
  /// Begins a transaction.
  virtual void begin() const = 0;
  /// Runs one statement, and answers how many rows it has changed or found. Throws `RowTaken` where
  /// another row has the same key or a deadlock was lost, and `DatabaseFailed` for all else.
  virtual std::int64_t run(const std::string& sql) const = 0;
  /// The same for a row of `stepd_once`.
  virtual std::int64_t insert(const OnceRow& row) const { return run(once_insert(row, name())); }
  /// The same for a statement that ends with a WHERE clause for the row that this transaction has
  /// inserted.
  virtual std::int64_t run_on_own_row(const std::string& sql) const { return run(sql); }
  /// The same for setting the output of the `stepd_once` row that this transaction has inserted.
  /// With an empty `json`, it only finds that row.
  virtual std::int64_t set_output(const std::string& execute_key, const std::string& json) const {
    return run_on_own_row(detail::output_statement(execute_key, json));
  }
  /// The same for deciding a pending row.
  virtual std::int64_t decide_row(const RowDecision& decision) const {
    return run_on_own_row(
        "UPDATE stepd_once SET state = '" + decision.state +
        "', output = " + detail::output_literal(decision.output) +
        stepd::detail::where_row(decision.execute_key, "") +
        " AND state = 'undone' AND output = " + detail::output_literal(decision.pending_output));
  }
  /// Whether the connection has the privilege that `decide_row` needs. A transaction is open.
  [[nodiscard]] virtual bool may_decide_rows() const { return true; }
  /// True for the classes of this SDK: `insert` writes the state that it is given, and `commit`
  /// cannot mistake a rollback for a commit. Otherwise stepd asks the database after each commit.
  [[nodiscard]] virtual bool is_bundled() const { return false; }
  /// The same as `run` for a job in `stepd_outbox`. Throws `std::invalid_argument` if it is beyond
  /// the limits.
  virtual std::int64_t insert_job(const OutboxJob& job) const { return run(outbox_job(job)); }
  /// The same for a message.
  virtual std::int64_t insert_message(const OutboxMessage& message) const {
    return run(outbox_message(message));
  }
  /// False: whether it is committed is not known, as the answer was lost. Throws `DatabaseFailed`
  /// when it is not.
  [[nodiscard]] virtual bool commit() const = 0;
  /// Rolls back what is open.
  virtual void roll_back() const noexcept = 0;
};

/// What stands for a raw handle in `PreparedJob::write_row`. Each driver's header makes its own.
template <class Handle>
struct DatabaseOf {
  static_assert(
      sizeof(Handle) == 0,
      "give a function that runs a text of SQL and returns the number of rows, or include "
      "<stepd/client/postgres.hpp>, mariadb.hpp, mongodb.hpp or sqlite.hpp for a handle of its "
      "library");
};

}  // namespace stepd::client
