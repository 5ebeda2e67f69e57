#include <algorithm>
#include <boost/json/value_to.hpp>
#include <stepd/json_writer.hpp>
#include <utility>

#include "plugins/databases/answers.hpp"
#include "plugins/databases/load.hpp"
#include "plugins/databases/once_table.hpp"
#include "plugins/databases/row_file.hpp"
#include "plugins/databases/steps.hpp"

namespace databases {
namespace {

/// As base64 it is still less than an Answer takes.
constexpr std::size_t output_max = 524'288;

using Statements = std::vector<SqlStatement>;

/// Refuses statements that cannot run as written, before any statement runs.
void check_statements(const Databases& databases, const Statements& statements,
                      const std::string& list) {
  for (std::size_t at = 0; at < statements.size(); ++at) {
    const SqlStatement& statement = statements[at];
    const std::string where = "/" + list + "/" + std::to_string(at) + ": ";
    check_form(statement, databases.pool.driver(), where);
    if (statement.sql) databases.backend->check_statement(*statement.sql, where);
  }
}

void require_sql_steps(const Address& address) {
  if (address.sql_steps) return;
  throw stepd::Refused{"sql_steps_off", "the database " + address.name +
                                            " runs no statements of jobs: set sql_steps = true in "
                                            "its entry of the configuration to let it"};
}

template <class Output>
void require_storable(stepd::Context& context, const Output& output, std::size_t bytes) {
  if (bytes <= output_max && context.takes_output(output)) return;
  throw stepd::Refused{"output_refused",
                       "the rows are more than a step's output can hold, or hold bytes that are "
                       "no text: ask for fewer columns, or for such bytes in hexadecimal"};
}

[[nodiscard]] Address permitted(const Databases& databases, const stepd::Context& context,
                                const SqlWork& work, const std::string& list) {
  const Address address = address_of(databases.settings, context, work.database);
  check_statements(databases, work.statements, list);
  if (work.undo) check_statements(databases, *work.undo, "undo");
  require_sql_steps(address);
  if (!address.read_only) return address;
  throw stepd::Refused{"read_only", "the database " + work.database +
                                        " is configured as read_only: use the step " +
                                        std::string{databases.pool.driver().plugin} + ".query"};
}

/// A statement that loads a file may take as long as the step type's default timeout.
[[nodiscard]] std::chrono::milliseconds usual_timeout(const Pool& pool,
                                                      const Statements& statements) {
  const auto has_file = [](const SqlStatement& one) { return one.file.has_value(); };
  return std::ranges::any_of(statements, has_file) ? sql_step_timeout : pool.patience().answer;
}

/// While others have all places it waits, which is no failed attempt.
[[nodiscard]] Session session_on(Pool& pool, stepd::Context& context, const Address& address,
                                 const Statements& statements,
                                 std::optional<std::size_t> queries_max = {}) {
  try {
    Session session = pool.session(
        address, context.facts().request_timeout(usual_timeout(pool, statements)), queries_max);
    session.expect_settings();
    return session;
  } catch (const stepd::RetryAfter& busy) {
    context.suspend_for(busy.delay);
  }
}

[[nodiscard]] stepd::Failed transaction_ended(const std::string& where) {
  return {"transaction_ended",
          where +
              "a statement ended the step's transaction, so some changes may be committed: "
              "check the data, and remove COMMIT, ROLLBACK or DDL from the procedure"};
}

/// Rolls back, and refuses the step unless changes remain.
[[noreturn]] void throw_refusal(const stepd::Refused& refusal, Session& session) {
  if (session->discard_job_statements()) throw stepd::Refused{refusal.code, refusal.message};
  throw stepd::Failed{"not_rolled_back",
                      refusal.message +
                          "; some changes may remain, because a statement committed or changed a "
                          "non-transactional table: check the data"};
}

/// Only a permanent error that left no changes behind is a refusal.
[[noreturn]] void throw_answer(const SqlError& error, Session& session, const std::string& where) {
  const bool is_permanent = error.trouble() == Trouble::refused ||
                            error.trouble() == Trouble::duplicate ||
                            error.trouble() == Trouble::no_table;
  if (!is_permanent) {
    const Complaint complaint = complaint_of(error, session.address().name);
    throw stepd::Retry{complaint.code, where + complaint.message};
  }
  throw_refusal({"statement_refused", where + error.what()}, session);
}

[[nodiscard]] Answer run_one(stepd::Context& context, Session& session, const Settings& settings,
                             const SqlStatement& statement, DateReader dates) {
  if (!statement.file) {
    return session->run_job_statement(statement.sql.value_or(""), statement.params, nullptr);
  }
  Answer answer;
  answer.changed = load_file(context, session, {settings.files, context}, statement, dates);
  return answer;
}

[[nodiscard]] SqlResults run_all(stepd::Context& context, Session& session,
                                 const Settings& settings, const Statements& statements,
                                 const std::string& list) {
  SqlResults all;
  std::string where;
  DateReader dates = DateReader::stepd;
  try {
    for (std::size_t at = 0; at < statements.size(); ++at) {
      where = "/" + list + "/" + std::to_string(at) + ": ";
      context.throw_if_stop_requested();
      Answer answer = run_one(context, session, settings, statements[at], dates);
      if (sets_date_style(statements[at])) dates = DateReader::database;
      if (!answer.warning.empty()) {
        context.warning(answer.warning, {{"database", session.address().name},
                                         {"statement", "/" + list + "/" + std::to_string(at)}});
      }
      all.results.push_back({answer.changed, std::move(answer.rows)});
      if (!session->in_transaction()) throw transaction_ended(where);
    }
    where = "/" + list + ": ";
    if (!session->finish_job_statements()) throw transaction_ended(where);
  } catch (const SqlError& error) {
    throw_answer(error, session, where);
  } catch (const stepd::Refused& refusal) {
    throw_refusal({refusal.code, where + refusal.message}, session);
  }
  return all;
}

/// A deferred constraint is checked at COMMIT, and its violation is as permanent as any other.
void commit_statements(Session& session) {
  try {
    session->commit();
  } catch (const SqlError& error) {
    throw_answer(error, session, "COMMIT: ");
  }
}

[[nodiscard]] SqlResults earlier_results(const OnceTable::Row& row, const std::string& database) {
  if (row.state != "done") {
    throw stepd::Refused{
        "compensated_before",
        "this step was undone on the database " + database +
            " before this call of it came: to have it done, use job rerun --failed"};
  }
  // The output is written last, so a row without one was committed by a statement of the job.
  if (!row.output) throw transaction_ended("/statements: ");
  return boost::json::value_to<SqlResults>(row.output->value());
}

[[nodiscard]] SqlResults run_once(Databases& databases, stepd::Context& context,
                                  const SqlWork& work, const std::string& list) {
  Session session = session_on(databases.pool, context, permitted(databases, context, work, list),
                               work.statements);
  OnceTable table{*databases.backend, session, context};
  if (!table.insert("done")) return earlier_results(table.existing(), work.database);
  SqlResults results = run_all(context, session, databases.settings, work.statements, list);
  const std::string json = stepd::json_text(results);
  require_storable(context, results, json.size());
  table.set_output(json);
  commit_statements(session);
  return results;
}

void undo_once(Databases& databases, stepd::Context& context, const SqlWork& work,
               const std::string& list) {
  Session session = session_on(databases.pool, context, permitted(databases, context, work, list),
                               work.undo.value_or(Statements{}));
  OnceTable table{*databases.backend, session, context};
  if (table.insert("void")) {
    session->commit();
    return context.info("nothing was done to undo", {{"database", work.database}});
  }
  if (!work.undo) return;
  if (const OnceTable::Row row = table.existing(); row.state == "done" && !row.output) {
    throw stepd::Failed{"partly_committed",
                        "only part of the step may be committed, so its undo statements were not "
                        "run: correct the data, then resolve the step"};
  }
  session.begin();
  // On MongoDB only the commit confirms that an earlier undo has reached a majority.
  if (table.undo())
    static_cast<void>(run_all(context, session, databases.settings, *work.undo, "undo"));
  commit_statements(session);
}

[[nodiscard]] SqlRows rows_in_output(stepd::Context& context, Answer answer) {
  SqlRows output{std::move(answer.rows)};
  require_storable(context, output, stepd::json_text(output).size());
  return output;
}

[[nodiscard]] std::unique_ptr<rows::RowWriter> writer_for(const Settings& settings,
                                                          stepd::Context& context,
                                                          const SqlQuery& query) {
  const bool is_marked = query.byte_order_mark.value_or(false);
  if (query.file) {
    return std::make_unique<rows::RowWriter>(
        context, files::TenantFolder{settings.files, context},
        rows::Destination{*query.file, query.format, is_marked}, settings.file_bytes_max);
  }
  if (!is_marked && !query.format) return nullptr;
  throw stepd::Refused{"bad_field", std::string{is_marked ? "/byte_order_mark" : "/format"} +
                                        ": applies only to a file: add file, or remove it"};
}

[[nodiscard]] QueryOutput run_query(Databases& databases, stepd::Context& context,
                                    const SqlQuery& query) {
  const Address address = address_of(databases.settings, context, query.database);
  const std::string where = "/sql: ";
  require_sql_steps(address);
  databases.backend->check_statement(query.sql, where);
  const auto writer = writer_for(databases.settings, context, query);
  const auto file = writer ? std::make_unique<RowFile>(*writer) : nullptr;
  const auto places = static_cast<std::size_t>(databases.settings.queries_max);
  Session session = session_on(databases.pool, context, address, {},
                               places == 0 ? std::nullopt : std::optional{places});
  session.begin_read_only();
  session->cancel_on(context.stop_fd());
  try {
    Answer answer = session->run_job_statement(query.sql, query.params, file.get());
    if (!answer.warning.empty()) context.warning(answer.warning, {{"database", address.name}});
    if (!file) return rows_in_output(context, std::move(answer));
    return SqlFile{writer->commit()};
  } catch (const SqlError& error) {
    context.throw_if_stop_requested();
    if (error.trouble() != Trouble::read_only) throw_answer(error, session, where);
    throw stepd::Refused{"statement_refused",
                         where + error.what() +
                             ": a query can only read what its user is granted; to write, use " +
                             std::string{session.driver().plugin} + ".sql"};
  }
}

/// Whatever the work throws of a database, as the step's answer.
template <class Work>
auto answered(stepd::Context& context, const std::string& database, Work work) {
  try {
    return work();
  } catch (const TooManyConnections&) {
    context.suspend_for(until_next_try);
  } catch (const SqlError& error) {
    const Complaint complaint = complaint_of(error, database);
    // The errors of statements and of their commit do not come here.
    const bool no_effect = error.trouble() == Trouble::unreachable ||
                           error.trouble() == Trouble::read_only ||
                           error.trouble() == Trouble::no_table;
    throw stepd::Retry{complaint.code, complaint.message, {}, no_effect};
  } catch (const Complaint& complaint) {
    throw stepd::Refused{complaint.code, complaint.message};
  } catch (const files::FileError& error) {
    files::throw_answer(
        files::FileError{std::string{"/file: "} + error.what(), error.is_disk_full});
  }
}

}  // namespace

QueryOutput RunQuery::execute(stepd::Context& context, const SqlQuery& query) {
  return answered(context, query.database, [&] { return run_query(*databases_, context, query); });
}

SqlResults RunSql::execute(stepd::Context& context, const SqlWork& work) {
  return answered(context, work.database,
                  [&] { return run_once(*databases_, context, work, list_); });
}

void RunSql::compensate(stepd::Context& context, const SqlWork& work,
                        const std::optional<SqlResults>&) {
  answered(context, work.database, [&] { undo_once(*databases_, context, work, list_); });
}

}  // namespace databases
