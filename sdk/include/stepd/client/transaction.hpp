#pragma once

#include <cstdint>
#include <exception>
#include <functional>
#include <stepd/client/prepared_job.hpp>
#include <string>
#include <type_traits>

namespace stepd::client {

/// What became of `Client::transaction`. The business is committed in any case.
struct Transacted {
  std::string job;  ///< the id of the job that runs
  bool repeated =
      false;  ///< an earlier run under the same key had committed: the body was not called
  bool confirmed = true;  ///< false: stepd does not answer, and starts the job once it can
};

namespace detail {

using TransactionBody = std::function<boost::json::value()>;

template <class Body>
[[nodiscard]] TransactionBody returning_json(Body&& body) {
  if constexpr (std::is_void_v<std::invoke_result_t<Body&>>) {
    return [&body]() -> boost::json::value {
      body();
      return nullptr;
    };
  } else {
    return [&body] { return boost::json::value_from(body()); };
  }
}

/// One transaction for one prepared job.
class Transaction {
 public:
  Transaction(const Database& database, PreparedJob& job) : database_(database), job_(job) {}

  /// What it throws leaves nothing open, and nothing committed but by a body that has ended the
  /// transaction itself.
  Transacted run(const TransactionBody& body) {
    bool known = false;
    try {
      begin();
      const boost::json::value output = body();
      if (!database_.in_transaction()) finish_ended(output);
      if (!mark_done(output)) job_.throw_no_row();
      known = database_.commit();
    } catch (...) {
      database_.roll_back();
      void_pending_row();
      static_cast<void>(job_.check(std::chrono::milliseconds(0)));
      throw;
    }
    if (!known) find_out();
    // The transaction held the row just before a COMMIT that succeeded.
    if (database_.is_bundled()) job_.submit_["verified"] = true;
    return {job_.id(), false, job_.submit_soon()};
  }

 private:
  /// Begins the transaction and writes the row as pending, if the database can do that (P17).
  void begin() {
    database_.begin();
    OnceRow row = job_.row({});
    const bool inserts_pending = database_.is_bundled() && database_.may_decide_rows();
    if (inserts_pending) {
      row.state = "undone";
      row.output = pending_output_;
    }
    require_row(job_.insert(database_, row), database_.name());
    is_pending_ = inserts_pending;
    if (database_.is_bundled()) return;
    // A derived class may insert `done` whatever it is given, and may not understand this SQL.
    try {
      is_pending_ = database_.run_on_own_row("UPDATE stepd_once SET state = 'undone', output = " +
                                             output_literal(pending_output_) +
                                             stepd::detail::where_row(row.execute_key, "")) == 1;
    } catch (const std::exception&) {
      is_pending_ = false;
    }
    if (is_pending_) return;
    database_.roll_back();
    database_.begin();
    job_.write_row(database_);
  }

  [[nodiscard]] bool mark_done(const boost::json::value& output) {
    const std::string text = job_.output_text(output);
    const std::int64_t rows =
        is_pending_ ? database_.decide_row({job_.execute_key_, "done", text, pending_output_})
                    : database_.set_output(job_.execute_key_, text);
    job_.remember(output);
    return rows == 1;
  }

  /// The body has returned, so the job runs if the body has committed the row.
  [[noreturn]] void finish_ended(const boost::json::value& output) {
    if (!is_pending_) throw_ended();
    try {
      database_.begin();
      if (mark_done(output)) static_cast<void>(database_.commit());
    } catch (const DatabaseFailed&) {
      throw_ended();  // PostgreSQL refuses everything after a statement that failed
    }
    throw_ended();
  }

  /// Discards the job if the body committed the row before it failed. If this fails too, the job
  /// asks for attention.
  void void_pending_row() noexcept {
    if (!is_pending_) return;
    try {
      database_.begin();
      if (database_.decide_row({job_.execute_key_, "void", {}, pending_output_}) == 1) {
        static_cast<void>(database_.commit());
      }
    } catch (const std::exception&) {
      is_pending_ = false;
    }
    database_.roll_back();
  }

  [[noreturn]] void throw_ended() const {
    throw DatabaseFailed(
        Refusal::own("transaction_ended",
                     "the body has ended the transaction, or a statement in it has "
                     "failed or committed by itself, as CREATE TABLE may: leave "
                     "that out, and look at what it has left behind",
                     job_.id()));
  }

  void find_out() {
    database_.roll_back();
    void_pending_row();
    switch (job_.check()) {
      case Decision::committed:
        return;
      case Decision::discarded:
        throw DatabaseFailed(Refusal::own(
            "commit_lost", "the connection was lost at the COMMIT, and nothing is committed",
            job_.id()));
      case Decision::open:
        throw CommitUnknown(Refusal::own(
            "commit_unknown",
            "the connection was lost at the COMMIT, and the database does not say yet whether that "
            "got through; if it did, job " +
                job_.id() + " will run",
            job_.id()));
    }
  }

  const Database& database_;
  PreparedJob& job_;
  const std::string pending_output_ = '"' + random_id() + '"';
  bool is_pending_ = false;
};

/// Prepares it, also under the key of a job of other content, once that is known to be discarded:
/// what has changed since then is what is wanted.
[[nodiscard]] inline PreparedJob prepared(Requests& requests, const std::string& database,
                                          const Job& job) {
  try {
    return PreparedJob(requests, database, job);
  } catch (const KeyTaken& taken) {
    const std::string path = "/v1/jobs/" + encoded(taken.job()) + ":check";
    const Told told =
        requests.ask(Requests::posted(path, {{"wait", "5s"}}, taken.job()), requests.timeout());
    if (text_at(object_in(told.body), "state") != "discarded") throw;
  }
  return PreparedJob(requests, database, job);
}

[[nodiscard]] inline Transacted transact(Requests& requests, const Database& database,
                                         const Job& job, const TransactionBody& body) {
  if (database.in_transaction()) {
    throw DatabaseFailed(
        Refusal::own("transaction_open",
                     "the connection is in a transaction already: end that one, or "
                     "use prepare(), write_row() and submit() in it"));
  }
  constexpr int attempts_max = 3;
  const Job keyed(with_key(job.json()));
  for (int attempt = 1;; ++attempt) {
    PreparedJob start = prepared(requests, database.name(), keyed);
    if (start.committed()) return {start.id(), true, true};
    bool began = false;
    const TransactionBody noticed = [&] {
      began = true;
      return body();
    };
    try {
      return Transaction(database, start).run(noticed);
    } catch (const RowTaken&) {
      // Another run was faster, or stepd has given this one up: the next prepare knows.
      if (began || attempt == attempts_max || start.check() == Decision::open) throw;
    }
  }
}

}  // namespace detail
}  // namespace stepd::client
