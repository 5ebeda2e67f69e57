#include "plugins/databases/steps.hpp"

#include <utility>

#include "plugins/databases/answers.hpp"
#include "plugins/databases/fetch.hpp"
#include "plugins/databases/once_table.hpp"
#include "plugins/databases/sql_backend.hpp"

namespace databases {
namespace {

using namespace std::chrono_literals;

[[nodiscard]] Decision decision_of(const OnceTable::Row& row, const std::string& database) {
  if (row.state == "void") return {.committed = false};
  if (row.state == "done") return {.committed = true, .output = row.output};
  if (row.state == "undone") {
    throw stepd::Retry{"committed_early",
                       "the application's function committed on " + database +
                           " by itself, and then died or is still running; if it died, look at "
                           "its data and resolve the step transaction as done or as none"};
  }
  throw stepd::Retry{"bad_state", "the row of the transaction in the table stepd_once of " +
                                      database + " is in the state " + row.state +
                                      ", and only done and void decide: put it right there"};
}

[[nodiscard]] std::optional<OnceTable::Row> read_row(Databases& databases, const Address& address,
                                                     const stepd::Context& context) {
  if (!databases.backend->reads_first()) return std::nullopt;
  Session session = databases.pool.session(address);
  return OnceTable{*databases.backend, session, context}.find();
}

[[nodiscard]] Decision decide(Databases& databases, stepd::Context& context, const Asked& asked) {
  const Address address = address_of(databases.settings, context, asked.database);
  // After a submit the row is there, and a read needs no write lock. A void row counts only where
  // the table has its key and its name, which the inserts below check.
  if (const auto row = read_row(databases, address, context); row && row->state != "void") {
    return decision_of(*row, asked.database);
  }
  if (databases.backend->write_void(databases.pool, address, row_of(context, "void"))) {
    return {.committed = false};
  }
  Session session = databases.pool.session(address);
  OnceTable table{*databases.backend, session, context};
  if (table.insert("void")) {
    session->commit();
    return {.committed = false};
  }
  return decision_of(table.existing(), asked.database);
}

/// What is wrong with the two tables; nothing: both can be written.
[[nodiscard]] std::optional<std::string> problem_in(const Backend& backend, Session& session,
                                                    const stepd::Context& context) {
  const std::string& database = session.address().name;
  try {
    static_cast<void>(OnceTable{backend, session, context}.insert("void"));
    session->roll_back();
  } catch (const SqlError& error) {
    return complaint_of(error, database).message;
  }
  try {
    if (session.address().outbox) backend.require_outbox(session);
  } catch (const SqlError& error) {
    return outbox_complaint(error, database).message;
  }
  return std::nullopt;
}

void look_into(const Backend& backend, Session session, const stepd::Context& context,
               Inspected& inspected) {
  inspected.server = session->server();
  if (session.address().read_only) {
    session.begin_read_only();  // A connection that was kept may have been lost.
    inspected.table = "not_needed";
    return;
  }
  const Inspection found = backend.inspect(session);
  inspected.table = word_of(found.standing);
  inspected.problem = found.standing == Standing::ready ? problem_in(backend, session, context)
                                                        : problem_of(found, session.address().name);
}

[[nodiscard]] Inspected inspect(Databases& databases, stepd::Context& context, const Asked& asked) {
  const Address address = address_of(databases.settings, context, asked.database);
  Inspected inspected{.sql = databases.backend->definition(address)};
  // What makes the tables is wanted before there is a database, too.
  try {
    look_into(*databases.backend, databases.pool.session(address), context, inspected);
  } catch (const SqlError& error) {
    inspected.problem = complaint_of(error, asked.database).message;
  }
  return inspected;
}

}  // namespace

Databases::Databases(const Driver& driver, const Patience& patience, const PoolLimits& limits)
    : pool{driver, patience, limits}, backend{std::make_unique<SqlBackend>(driver)} {}

Decision Committed::execute(stepd::Context& context, const Asked& asked) {
  // No answer is no decision, whatever it is that keeps the database from one.
  try {
    return decide(*databases_, context, asked);
  } catch (const SqlError& error) {
    const Complaint complaint = complaint_of(error, asked.database);
    throw stepd::Retry{complaint.code, complaint.message};
  } catch (const Complaint& complaint) {
    throw stepd::Retry{complaint.code, complaint.message};
  }
}

Inspected Inspect::execute(stepd::Context& context, const Asked& asked) {
  // Somebody waits for the answer: nothing is tried again.
  try {
    return inspect(*databases_, context, asked);
  } catch (const Complaint& complaint) {
    throw stepd::Refused{complaint.code, complaint.message};
  }
}

Tidied Tidy::execute(stepd::Context& context, const Tidying& tidying) {
  // Whoever may submit can ask for this step, and younger rows may still decide a job (P12).
  const auto latest = (context.now() - std::chrono::days(90)).time_since_epoch().count();
  const auto before = std::min<std::int64_t>(tidying.before_unix_ms, latest);
  Tidied tidied;
  try {
    Session session =
        databases_->pool.session(address_of(databases_->settings, context, tidying.database));
    for (std::optional<std::string> after{""}; after;) {
      context.throw_if_stop_requested();
      auto last = databases_->backend->end_of_batch(session, *after);
      tidied.removed += databases_->backend->delete_batch(session, {*after, last, before});
      after = std::move(last);
    }
    return tidied;
  } catch (const SqlError& error) {
    const Complaint complaint = complaint_of(error, tidying.database);
    if (tidied.removed != 0) {
      throw stepd::Failed{complaint.code, complaint.message + " (after removing " +
                                              std::to_string(tidied.removed) + " rows)"};
    }
    throw stepd::Refused{complaint.code, complaint.message};
  } catch (const Complaint& complaint) {
    throw stepd::Refused{complaint.code, complaint.message};
  }
}

void describe_shared_steps(stepd::Plugin& plugin, const SharedDatabases& databases) {
  const std::string prefix{databases->pool.driver().plugin};
  plugin.on_init<Settings>([databases](const Settings& settings) {
    if (settings.queries_max < 0 || settings.file_bytes_max.value_or(0) < 0) {
      throw stepd::Refused{"bad_configuration",
                           "queries_max and file_bytes_max must not be negative"};
    }
    databases->settings = settings;
  });
  plugin.step<Committed>(prefix + ".committed", databases)
      .title("Ask a database whether a transaction was committed")
      .description(
          "If it was not, it never will be: the row that it would write is taken. Whatever keeps "
          "the database from answering is a retry.")
      .timeout(1min);
  plugin.step<Inspect>(prefix + ".inspect", databases)
      .title("See whether a database can be used for transactions")
      .retry({.attempts_max = 5, .initial = 500ms, .max = 1s})
      .timeout(1min);
  plugin.step<Tidy>(prefix + ".tidy", databases)
      .title("Remove rows of transactions that nobody needs any more")
      .retry({.attempts_max = 5, .initial = 500ms, .max = 1s})
      .timeout(5min);
  describe_outbox(plugin, databases);
}

void describe(stepd::Plugin& plugin, const SharedDatabases& databases) {
  describe_shared_steps(plugin, databases);
  // SQLite has no server that could go on after the call.
  const auto request_timeout =
      databases->pool.driver().plugin == "sqlite" ? 0ms : databases->pool.patience().answer;
  plugin.saga<RunSql>(std::string{databases->pool.driver().plugin} + ".sql", databases)
      .title("Run SQL statements once, in one transaction")
      .description("Undone by the statements in undo; without them what was done stays.")
      .default_value(&SqlStatement::params, {})
      .retry({.attempts_max = 60, .initial = 500ms, .max = 1min})  // an outage is no refusal
      .timeout(sql_step_timeout)
      .compensate_timeout(sql_step_timeout)
      .sends_requests({.timeout = request_timeout, .has_barrier = true});
  plugin.step<RunQuery>(std::string{databases->pool.driver().plugin} + ".query", databases)
      .title("Read rows with one SQL statement")
      .description("It writes nothing, so it also works for a read-only user and on a replica.")
      .default_value(&SqlQuery::params, {})
      .retry({.attempts_max = 60, .initial = 500ms, .max = 1min})
      .timeout(5min)
      .read_only();
}

}  // namespace databases
