#pragma once

#include <algorithm>
#include <boost/json.hpp>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <stepd/client/answers.hpp>
#include <stepd/client/database.hpp>
#include <stepd/client/job.hpp>
#include <stepd/client/wall_clock.hpp>
#include <stepd/once.hpp>
#include <string>
#include <type_traits>
#include <utility>

namespace stepd::client {

/// What is known of the transaction that a job waits for.
enum class Decision {
  committed,  ///< the job runs
  discarded,  ///< rolled back, and never to be committed: the job is gone
  open,       ///< the database could not be asked, or the transaction has not ended
};

namespace detail {
class Transaction;
}  // namespace detail

/// A job on stepd's disk that runs if and only if the application's transaction commits. One thread
/// at a time; its client outlives it.
///
///     auto start = client.prepare("orders-acme", job);
///     if (start.committed()) return;
///     // begin; write the order
///     start.write_row(connection, {{"order", number}});
///     // commit
///     start.submit();
class PreparedJob {
 public:
  /// As `Client::prepare`.
  PreparedJob(detail::Requests& requests, const std::string& database, const Job& job);

  /// The job's id.
  [[nodiscard]] const std::string& id() const noexcept { return id_; }
  /// An earlier run under the same key has committed. Do nothing more.
  [[nodiscard]] bool committed() const noexcept { return committed_; }

  /// Writes the row that makes the commit count, in the transaction that is open. `connection` is a
  /// `Database`, `PGconn*`, `MYSQL*`, `sqlite3*` or `mongoc_client_session_t*`, or a function that
  /// runs a text of SQL and returns the number of rows. `output` is what the job's steps find at
  /// `/steps/transaction/output`, 64 KiB at most.
  ///
  /// What it throws has to reach the ROLLBACK: a COMMIT would leave the order without its job. Run
  /// all of it again then, from the prepare on.
  template <class Connection>
  void write_row(Connection&& connection, const boost::json::value& output = {});

  /// Adds the output to a row that was written without, in the same transaction. So the row can
  /// come first, and stepd, should it ask in between, waits for what is long to write.
  template <class Connection>
  void write_output(Connection&& connection, const boost::json::value& output);

  /// Has stepd start the job if the database has its row. Call it after the commit. Returns false
  /// if the row was rolled back, or if stepd did not answer and will check later; `check` tells
  /// which.
  bool submit() noexcept;

  /// The same without waiting for stepd's disk or the database: a submit that is lost delays the
  /// job by some seconds. Returns false if stepd does not answer at all.
  bool submit_soon() noexcept;

  /// Has stepd ask the database now, and waits so long for the answer: for who does not know
  /// whether the COMMIT got through. End the connection before, or roll back. It takes no longer
  /// than a minute, or the client's time-out.
  [[nodiscard]] Decision check(std::chrono::milliseconds wait = std::chrono::seconds(5));

 private:
  friend class detail::Transaction;

  struct RowOutput {
    std::string execute_key;
    std::string json;  // empty: none
  };

  template <class Connection, class Statement>
  [[nodiscard]] std::int64_t run(Connection& connection, const Statement& statement) const;
  template <class Connection>
  [[nodiscard]] std::int64_t insert(Connection& connection, const OnceRow& once) const;
  [[nodiscard]] static std::string text_of(const RowOutput& output) {
    return detail::output_statement(output.execute_key, output.json);
  }
  [[nodiscard]] std::string text_of(const OnceRow& row) const {
    return once_insert(row, database_);
  }
  [[nodiscard]] static std::int64_t run_on(const Database& database, const RowOutput& output) {
    return database.set_output(output.execute_key, output.json);
  }
  [[nodiscard]] static std::int64_t run_on(const Database& database, const OnceRow& row) {
    return database.insert(row);
  }
  [[nodiscard]] OnceRow row(const boost::json::value& output) const;
  [[nodiscard]] std::string output_text(const boost::json::value& output) const;
  [[noreturn]] void throw_no_row() const;
  void remember(const boost::json::value& output);
  void hurry() noexcept;

  detail::Requests* requests_;
  std::string database_;
  std::string id_;
  std::string execute_key_;
  std::size_t depth_max_ = 0;  // This is the daemon's limit on the nesting of JSON.
  boost::json::object submit_;
  bool committed_ = false;
  bool written_ = false;
};

namespace detail {

inline constexpr std::size_t transaction_output_max = std::size_t{64} << 10U;

/// When the job was made: the first 48 bits of its id (RFC 9562, 5.7).
[[nodiscard]] inline std::chrono::milliseconds made_at(const std::string& id) {
  const std::string digits = id.substr(0, 8) + (id.size() > 13 ? id.substr(9, 4) : "");
  return std::chrono::milliseconds(std::strtoll(digits.c_str(), nullptr, 16));
}

[[nodiscard]] inline std::string output_text(const boost::json::value& output,
                                             std::size_t depth_max) {
  std::string text = text_of(output);
  // stepd would refuse these only after the commit. The request adds one level.
  boost::json::parse_options options;
  options.max_depth = depth_max - 1;
  boost::system::error_code error;
  static_cast<void>(boost::json::parse(text, error, {}, options));
  if (error) {
    throw Refused(Refusal::own("not_json", "the output of a transaction nests deeper than " +
                                               std::to_string(depth_max - 1) +
                                               " levels, or has a string that is not UTF-8"));
  }
  if (text.size() <= transaction_output_max) return text;
  throw Refused(Refusal::own(
      "output_too_large",
      "the output of a transaction has " + std::to_string(text.size()) + " bytes: 65536 at most"));
}

/// The row goes in only where the table has the database's own name.
inline void require_row(std::int64_t rows, const std::string& database) {
  if (rows == 1) return;
  throw DatabaseFailed(Refusal::own(
      "wrong_database", "the table stepd_once of this database does not say that it is \"" +
                            database + "\": connect to that one, or correct its name"));
}

}  // namespace detail

inline PreparedJob::PreparedJob(detail::Requests& requests, const std::string& database,
                                const Job& job)
    : requests_(&requests), database_(database) {
  boost::json::object body = detail::with_key(detail::as_sent(job.json()));
  boost::json::value& transaction = body["transaction"];
  if (!transaction.is_object()) transaction.emplace_object();
  transaction.get_object()["database"] = database;
  constexpr int attempts_max = 3;
  std::string state = "discarded";
  // One that an earlier run has left may be discarded while stepd answers: its key is free then.
  for (int attempt = 0; attempt < attempts_max && state == "discarded"; ++attempt) {
    const boost::json::object answer =
        requests.post("/v1/jobs", body, detail::text_at(body, "key"));
    id_ = detail::text_at(answer, "id");
    execute_key_ = detail::text_at(answer, "execute_key");
    state = detail::text_at(answer, "state");
    depth_max_ = static_cast<std::size_t>(detail::number_at(answer, "json_depth_max"));
  }
  // The row of one that is still discarded does not go in.
  committed_ = state != "prepared" && state != "discarded";
}

template <class Connection>
void PreparedJob::write_row(Connection&& connection, const boost::json::value& output) {
  try {
    detail::require_row(insert(connection, row(output)), database_);
    remember(output);
  } catch (...) {
    hurry();
    throw;
  }
}

template <class Connection>
void PreparedJob::write_output(Connection&& connection, const boost::json::value& output) {
  try {
    const RowOutput text{execute_key_, output_text(output)};
    if (run(connection, text) != 1) throw_no_row();
    remember(output);
  } catch (...) {
    hurry();
    throw;
  }
}

template <class Connection, class Statement>
std::int64_t PreparedJob::run(Connection& connection, const Statement& statement) const {
  if constexpr (std::is_invocable_v<Connection&, const std::string&>) {
    return static_cast<std::int64_t>(connection(text_of(statement)));
  } else if constexpr (std::is_base_of_v<Database, std::decay_t<Connection>>) {
    return run_on(connection, statement);
  } else {
    const typename DatabaseOf<std::decay_t<Connection>>::type opened(connection, database_);
    if (!opened.commits_each()) return run_on(opened, statement);
    throw DatabaseFailed(Refusal::own(
        "no_transaction",
        "the connection has no open transaction, and the row would be committed alone: begin one",
        id_));
  }
}

/// What a database says of the table knows nothing of where that comes from.
template <class Connection>
std::int64_t PreparedJob::insert(Connection& connection, const OnceRow& once) const try {
  return run(connection, once);
} catch (const RowTaken&) {
  throw;
} catch (const DatabaseFailed& failure) {
  Refusal refusal = failure.refusal();
  if (refusal.detail.find("stepd_once") == std::string::npos) throw;
  refusal.detail += " (what the table must be: stepctl database table " + database_ + ")";
  throw DatabaseFailed(std::move(refusal));
}

inline OnceRow PreparedJob::row(const boost::json::value& output) const {
  if (committed_) {
    throw WrongState(Refusal::own(
        "committed", "an earlier run has committed: return where committed() is true", id_));
  }
  const std::chrono::milliseconds now = detail::unix_time();
  // Rows are kept for longer than anybody may still insert one.
  if (now - detail::made_at(id_) > std::chrono::hours(24)) {
    throw WrongState(Refusal::own(
        "prepared_too_long_ago", "the job was prepared more than a day ago: prepare it anew", id_));
  }
  OnceRow row;
  row.execute_key = execute_key_;
  row.state = "done";
  row.output = output_text(output);
  row.job = id_;
  row.at_unix_ms = now.count();
  return row;
}

inline std::string PreparedJob::output_text(const boost::json::value& output) const {
  if (output.is_null()) return {};
  return detail::output_text(output, depth_max_);
}

inline void PreparedJob::throw_no_row() const {
  throw DatabaseFailed(Refusal::own("no_row",
                                    "the transaction does not hold the job's row: write that "
                                    "first, and neither commit nor roll back in between",
                                    id_));
}

inline void PreparedJob::remember(const boost::json::value& output) {
  written_ = true;
  if (!output.is_null()) submit_["output"] = output;
}

inline bool PreparedJob::submit_soon() noexcept {
  submit_["confirm"] = false;
  return submit();
}

inline bool PreparedJob::submit() noexcept {
  constexpr detail::Span at_most = std::chrono::seconds(5);  // the job runs without it, too
  if (committed_ || !written_) return committed_;
  try {
    const std::string path = "/v1/jobs/" + detail::encoded(id_) + ":submit";
    // The daemon reads the output from the row, which knows of savepoints that were rolled back.
    const bool is_checked = !submit_.contains("verified");
    if (is_checked) submit_.erase("output");
    const boost::json::object answer = requests_->call(detail::Requests::posted(path, submit_, id_),
                                                       std::min(at_most, requests_->timeout()));
    committed_ = !is_checked || detail::truth_at(answer, "accepted");
  } catch (const std::exception&) {
    return false;
  }
  return true;
}

inline Decision PreparedJob::check(std::chrono::milliseconds wait) {
  const std::string path = "/v1/jobs/" + detail::encoded(id_) + ":check";
  wait = std::clamp(wait, detail::Span(0), detail::Span(60'000));  // stepd waits no longer
  const boost::json::object body{{"wait", stepd::detail::duration_text(wait)}};
  const detail::Span at_most = std::min(wait + std::chrono::seconds(2), requests_->timeout());
  try {
    const boost::json::object answer =
        requests_->call(detail::Requests::posted(path, body, id_), at_most);
    const std::string state = detail::text_at(answer, "state");
    if (state == "discarded") return Decision::discarded;
    committed_ = !state.empty() && state != "prepared";
  } catch (const Error&) {
    return Decision::open;  // nobody has said anything else
  }
  return committed_ ? Decision::committed : Decision::open;
}

/// So that whoever runs all of it again finds the earlier run or a new job. Without it that takes
/// until stepd asks by itself.
inline void PreparedJob::hurry() noexcept {
  if (committed_) return;
  try {
    static_cast<void>(check(std::chrono::milliseconds(0)));
  } catch (const std::exception&) {
    return;
  }
}

}  // namespace stepd::client
