#pragma once

#include <boost/json.hpp>
#include <cstdint>
#include <functional>
#include <stdexcept>
#include <stepd/client/database.hpp>
#include <stepd/client/errors.hpp>
#include <stepd/client/job.hpp>
#include <stepd/outbox.hpp>
#include <string>
#include <type_traits>
#include <utility>

namespace stepd::client {

/// Jobs and messages of an application that must commit while stepd is down: they are written into
/// the table `stepd_outbox` of its own database, in the transaction that is open. stepd fetches
/// them later, each once. One thread at a time; what it is made of outlives it.
///
///     // begin; write the order
///     stepd::client::Outbox outbox(connection);
///     outbox.submit(job);
///     outbox.publish("shop.ordered", {{"order", number}});
///     // commit
class Outbox {
 public:
  /// `connection` is a `PGconn*`, `MYSQL*` or `sqlite3*`, or a function that runs a text of SQL and
  /// returns the number of rows. Where several tenants share the database, `tenant` is the
  /// writer's; empty: the first that stepd's configuration lists.
  template <class Connection>
  explicit Outbox(Connection connection, std::string tenant = {})
      : run_(running_on(std::move(connection))), tenant_(std::move(tenant)) {}

  /// Has the job started once stepd has fetched it, and returns the id of the message that brings
  /// it. It has no key: the transaction that writes it is what makes it one job. What stepd then
  /// does not accept waits to be mended (`stepctl job list --attention`).
  std::string submit(const Job& job) const {
    for (const char* const member : {"key", "on_settled", "transaction"}) {
      if (!job.json().contains(member)) continue;
      throw Refused(Refusal::own("not_in_outbox", std::string("a job in an outbox has no ") +
                                                      member + ": leave that out"));
    }
    OutboxJob row;
    row.job = detail::text_of(job.json());
    row.tenant = tenant_;
    write([&row] { return outbox_job(row); });
    return row.id;
  }

  /// Has the message published once stepd has fetched it, and returns its id.
  std::string publish(const std::string& type, const boost::json::object& body = {},
                      const std::string& correlation = {}) const {
    OutboxMessage row;
    row.type = type;
    row.body = detail::text_of(body);
    row.correlation = correlation;
    row.tenant = tenant_;
    write([&row] { return outbox_message(row); });
    return row.id;
  }

 private:
  using Run = std::function<std::int64_t(const std::string&)>;

  template <class Connection>
  [[nodiscard]] static Run running_on(Connection connection) {
    if constexpr (std::is_invocable_v<Connection&, const std::string&>) {
      return [connection = std::move(connection)](const std::string& sql) mutable {
        return static_cast<std::int64_t>(connection(sql));
      };
    } else {
      return [connection](const std::string& sql) {
        const typename DatabaseOf<Connection>::type opened(connection, {});
        if (!opened.commits_each()) return opened.run(sql);
        throw DatabaseFailed(Refusal::own(
            "no_transaction",
            "the connection has no open transaction, and the row would be committed alone: begin "
            "one"));
      };
    }
  }

  template <class Text>
  void write(const Text& text) const {
    std::string sql;
    try {
      sql = text();
    } catch (const std::invalid_argument& error) {
      throw Refused(Refusal::own("not_in_outbox", error.what()));
    }
    if (run_(sql) == 1) return;
    throw DatabaseFailed(Refusal::own("not_written",
                                      "the table stepd_outbox has not taken the row: see whether a "
                                      "trigger or a rule keeps it out"));
  }

  Run run_;
  std::string tenant_;
};

}  // namespace stepd::client
