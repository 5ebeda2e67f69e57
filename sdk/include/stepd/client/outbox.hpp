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
#include <variant>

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
  /// `connection` is a `PGconn*`, `MYSQL*`, `sqlite3*` or `mongoc_client_session_t*`, or a function
  /// that runs a text of SQL and returns the number of rows. Where several tenants share the
  /// database, `tenant` is the writer's; empty: the first that stepd's configuration lists.
  template <class Connection, class = std::enable_if_t<!std::is_base_of_v<Database, Connection>>>
  explicit Outbox(Connection connection, std::string tenant = {})
      : insert_(inserting_on(std::move(connection))), tenant_(std::move(tenant)) {}

  /// The same for a `Database`.
  explicit Outbox(const Database& database, std::string tenant = {})
      : insert_([&database](const Row& row) {
          return insert(database, database.in_transaction(), row);
        }),
        tenant_(std::move(tenant)) {}
  /// A temporary would not outlive the outbox.
  explicit Outbox(const Database&& database, std::string tenant = {}) = delete;

  /// Has the job started once stepd has fetched it, and returns the id of the message that brings
  /// it. If the job's key names a job already, the row starts none. What stepd then
  /// does not accept waits to be mended (`stepctl job list --attention`).
  std::string submit(const Job& job) const {
    for (const char* const member : {"on_settled", "transaction"}) {
      if (!job.json().contains(member)) continue;
      throw Refused(Refusal::own("not_in_outbox", std::string("a job in an outbox has no ") +
                                                      member + ": leave that out"));
    }
    OutboxJob row;
    row.job = detail::text_of(detail::as_sent(job.json()));
    row.tenant = tenant_;
    write(&row);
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
    write(&row);
    return row.id;
  }

 private:
  using Row = std::variant<const OutboxJob*, const OutboxMessage*>;
  using Insert = std::function<std::int64_t(const Row&)>;

  template <class Connection>
  [[nodiscard]] static Insert inserting_on(Connection connection) {
    if constexpr (std::is_invocable_v<Connection&, const std::string&>) {
      return [connection = std::move(connection)](const Row& row) mutable {
        return static_cast<std::int64_t>(connection(checked_sql(row)));
      };
    } else {
      return [connection](const Row& row) {
        const typename DatabaseOf<Connection>::type opened(connection, {});
        return insert(opened, !opened.commits_each(), row);
      };
    }
  }

  [[nodiscard]] static std::string checked_sql(const Row& row) try {
    const auto* const job = std::get_if<0>(&row);
    return job != nullptr ? outbox_job(**job) : outbox_message(*std::get<1>(row));
  } catch (const std::invalid_argument& error) {
    throw Refused(Refusal::own("not_in_outbox", error.what()));
  }

  static std::int64_t insert(const Database& database, bool in_transaction, const Row& row) try {
    if (!in_transaction) {
      throw DatabaseFailed(Refusal::own(
          "no_transaction",
          "the connection has no open transaction, and the row would be committed alone: begin "
          "one"));
    }
    const auto* const job = std::get_if<0>(&row);
    return job != nullptr ? database.insert_job(**job) : database.insert_message(*std::get<1>(row));
  } catch (const std::invalid_argument& error) {
    throw Refused(Refusal::own("not_in_outbox", error.what()));
  }

  void write(const Row& row) const {
    if (insert_(row) == 1) return;
    throw DatabaseFailed(Refusal::own("not_written",
                                      "the table stepd_outbox has not taken the row: see whether a "
                                      "trigger or a rule keeps it out"));
  }

  Insert insert_;
  std::string tenant_;
};

}  // namespace stepd::client
