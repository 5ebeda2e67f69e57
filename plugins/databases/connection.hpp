#pragma once

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stepd/json_text.hpp>
#include <stepd/once.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/databases/address.hpp"

/// What the plugins need of a database, whichever it is.
namespace databases {

/// What a failed statement means for who sent it.
enum class Trouble : std::uint8_t {
  unreachable,     // there is no connection
  lost,            // there is none any more: the last statement may have worked
  locked,          // by another transaction, for longer than one waits
  read_only,       // the database takes no writes, or not from this user
  no_table,        // one that the statement names
  duplicate,       // of a key that is there
  refused,         // it never works
  failed,          // it may work later
  no_transactions  // the server is not set up for them
};

class SqlError : public std::runtime_error {
 public:
  SqlError(Trouble trouble, const std::string& message)
      : std::runtime_error{message}, trouble_{trouble} {}
  [[nodiscard]] Trouble trouble() const { return trouble_; }

 private:
  Trouble trouble_;
};

/// The server has refused a new connection, because it or the user has as many as it may.
class TooManyConnections : public SqlError {
 public:
  explicit TooManyConnections(const std::string& message)
      : SqlError{Trouble::unreachable, message} {}
};

/// PostgreSQL has rejected a COPY.
class CopyError : public SqlError {
 public:
  CopyError(const SqlError& error, std::string where)
      : SqlError{error}, context{std::move(where)} {}
  [[nodiscard]] SqlError with_context() const {
    return {trouble(), what() + (context.empty() ? "" : "; " + context)};
  }

  std::string context;  // The server says here in which row it was. It may be empty.
};

/// Nothing where none is configured. Throws SqlError when it cannot be read.
[[nodiscard]] std::optional<std::string> password_of(const Address& address);

/// How long one waits for a database.
struct Patience {
  std::chrono::milliseconds connect{5'000};
  std::chrono::milliseconds lock{2'000};     // for what another transaction holds
  std::chrono::milliseconds answer{30'000};  // for that of one statement
  std::chrono::milliseconds notice{10'000};  // that a row has been written
};

/// Takes a statement's rows as they arrive.
class RowSink {
 public:
  virtual ~RowSink() = default;
  /// It comes before the rows, also if there are none.
  virtual void set_columns(const std::vector<std::string_view>& names) = 0;
  /// The cells come row by row.
  virtual void add(const boost::json::value& cell) = 0;
};

/// What a statement answered. Throws SqlError rather than keep more than a step's output could.
class Answer {
 public:
  static constexpr std::size_t rows_max = 1'000;
  static constexpr std::size_t bytes_max = 1'048'576;

  std::int64_t changed = 0;  // rows
  std::vector<boost::json::object> rows{};
  std::string warning{};    // Unless it is empty, this goes to the job's log.
  RowSink* sink = nullptr;  // If there is one, it gets the rows instead, however many they are.

  void set_columns(const std::vector<std::string_view>& names) const;
  void begin_row();
  /// A value of the row that was begun last.
  void add(std::string_view column, boost::json::value value);
  /// Room for a value of so many bytes, before it is fetched.
  void require_room(std::size_t bytes) const;

 private:
  std::size_t bytes_ = 0;
};

/// A parameter as text: a string bare, all else as JSON has it.
[[nodiscard]] std::string text_of(const boost::json::value& parameter);
/// A column as text; empty if it is NULL or absent.
[[nodiscard]] std::string text_in(const boost::json::object& row, std::string_view column);
/// As a number where JSON has one for it, as text otherwise.
[[nodiscard]] boost::json::value cell_of(double number);

/// A job's parameter as a scalar. Arrays and objects become JSON text with their numbers unchanged.
[[nodiscard]] boost::json::value scalar_of(const stepd::JsonText& parameter);
/// Throws SqlError if one of them is a number that a double cannot hold.
[[nodiscard]] std::vector<boost::json::value> exact_scalars(
    const std::vector<stepd::JsonText>& parameters);
/// Throws SqlError if converting this number to a double would change one of its digits.
void require_exact_double(const stepd::JsonText& number);
/// A row is a JSON object, so two columns of one name are an error. Returns it, if there is one.
[[nodiscard]] std::optional<SqlError> duplicate_column_error(std::vector<std::string_view> names);

/// One connection, for one thread at a time. All but roll_back throw SqlError.
class Connection {
 public:
  Connection() = default;
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  virtual ~Connection() = default;

  /// Begins a transaction that may write.
  virtual void begin() = 0;
  /// Begins one that only reads, and keeps nobody from writing.
  virtual void begin_reading() { begin(); }
  /// Begins a transaction in which the database rejects writes.
  virtual void begin_read_only() { begin_reading(); }
  /// Until `reset`, a statement is cancelled when `stop` is readable, if the driver can do that.
  virtual void cancel_on(int /*stop*/) {}
  virtual void commit() = 0;
  /// Ends the transaction, if there is one. Where that fails, the connection is not usable.
  virtual void roll_back() noexcept = 0;
  [[nodiscard]] virtual bool in_transaction() const = 0;

  /// Runs one statement; parameters stand in it as the database has it.
  virtual Answer run(const std::string& sql, const std::vector<boost::json::value>& parameters) = 0;
  Answer run(const std::string& sql) { return run(sql, {}); }

  /// Runs a statement of a job. Each parameter reaches the database exactly, or is refused.
  /// `sink` may be null.
  virtual Answer run_job_statement(const std::string& sql,
                                   const std::vector<stepd::JsonText>& parameters, RowSink* sink);
  /// Runs PostgreSQL's COPY ... FROM STDIN, and returns the number of rows. `fill` puts the next
  /// data into an empty string, and leaves it empty at the end. If that throws, the connection is
  /// no longer usable.
  virtual std::int64_t copy_in(const std::string& /*sql*/,
                               const std::function<void(std::string&)>& /*fill*/) {
    throw SqlError{Trouble::refused, "this database has no COPY"};
  }
  /// Call after a job's last statement. Restores the settings that stepd's own statements need.
  /// Returns false if the job's statements have replaced the transaction with another one.
  [[nodiscard]] virtual bool finish_job_statements() { return true; }
  /// Rolls back after a permanent error. Returns false if some changes may remain.
  [[nodiscard]] virtual bool discard_job_statements() {
    roll_back();
    return true;
  }

  /// Returns when somebody notifies a channel that this connection listens to, when `stop` can be
  /// read (-1: nothing), or when the time is up.
  virtual void wait_for_notice(std::chrono::milliseconds, int /*stop*/) {}

  /// Forgets what statements have set for the connection.
  virtual void reset() = 0;
  [[nodiscard]] virtual bool is_usable() const = 0;
  /// Whether the server has turned out to be read-only, as a former primary is after a failover.
  [[nodiscard]] virtual bool is_read_only() const { return false; }
  /// "PostgreSQL 15.18".
  [[nodiscard]] virtual std::string server() const = 0;
};

/// A kind of database.
struct Driver {
  std::string_view plugin;
  stepd::SqlDialect dialect;  // unused if the database has no SQL
  /// Whether a connection that nobody uses stays open.
  bool keeps_connections;
  /// Makes no file and no database.
  std::unique_ptr<Connection> (*open)(const Address& address, const Patience& patience);
  /// Whether it has LISTEN and NOTIFY.
  bool notifies = false;
};

extern const Driver sqlite;
extern const Driver postgres;
extern const Driver mariadb;

}  // namespace databases
