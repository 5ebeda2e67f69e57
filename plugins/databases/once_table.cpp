#include "plugins/databases/once_table.hpp"

#include <array>
#include <stepd/outcome.hpp>

namespace databases {
namespace {

constexpr std::int64_t version = 1;

[[nodiscard]] std::string text_in(const boost::json::object& row, std::string_view column) {
  const auto* found = row.if_contains(column);
  return found != nullptr && found->is_string() ? text_of(*found) : std::string{};
}

}  // namespace

std::string row_insert(const stepd::Context& context, std::string_view state,
                       const std::string& database) {
  const stepd::OnceRow row{.execute_key = std::string{context.execute_key()},
                           .state = std::string{state},
                           .job = std::string{context.job_id()},
                           .call = static_cast<std::int64_t>(context.facts().call()),
                           .at_unix_ms = context.now().time_since_epoch().count()};
  return stepd::once_insert(row, database);
}

void require_key(Session& session) {
  // An index that is unique over all rows, and has these two columns and no other.
  constexpr std::array by_dialect{
      R"sql(
SELECT 1 FROM pragma_index_list('stepd_once') AS one, pragma_index_info(one.name) AS col
WHERE one."unique" AND NOT one.partial GROUP BY one.name
HAVING count(*) = 2 AND sum(lower(col.name) IN ('execute_key', 'part')) = 2)sql",
      R"sql(
SELECT 1 FROM pg_index
WHERE indrelid = 'stepd_once'::regclass AND indisunique AND indisvalid AND indpred IS NULL
  AND indnkeyatts = 2 AND 2 = (
    SELECT count(*) FROM pg_attribute WHERE attrelid = indrelid
      AND attnum IN (indkey[0], indkey[1]) AND attname IN ('execute_key', 'part')))sql",
      R"sql(
SELECT 1 FROM information_schema.statistics
WHERE table_schema = database() AND table_name = 'stepd_once' AND non_unique = 0
GROUP BY index_name
HAVING count(*) = 2 AND sum(column_name IN ('execute_key', 'part') AND sub_part IS NULL) = 2)sql"};
  const auto dialect = static_cast<std::size_t>(session.driver().dialect);
  if (!session->run(by_dialect.at(dialect)).rows.empty()) return;
  throw SqlError{Trouble::failed,
                 "its table stepd_once has no key, and would take a row twice: give it PRIMARY KEY "
                 "(execute_key, part)"};
}

bool OnceTable::insert(std::string_view state) {
  const std::string insert = row_insert(context_, state, session_.address().name);
  session_.begin();
  try {
    if (session_->run(insert).changed == 1) {
      require_key(session_);
      return true;
    }
  } catch (const SqlError& error) {
    session_->roll_back();
    if (error.trouble() == Trouble::duplicate) return false;
    throw;
  }
  session_->roll_back();
  throw_not_ours();
}

OnceTable::Row OnceTable::existing() {
  session_.begin();
  const Answer answer = session_->run(stepd::once_select(context_.execute_key(), {}));
  session_->roll_back();
  if (answer.rows.empty()) {
    throw stepd::Retry{"row_removed",
                       "the row of this step in the table stepd_once of the database " +
                           session_.address().name + " was removed while it was looked at"};
  }
  const std::string output = text_in(answer.rows.front(), "output");
  Row row{text_in(answer.rows.front(), "state")};
  if (output.empty()) return row;
  try {
    row.output = stepd::JsonText{stepd::once_output(output).value_or("")};
    return row;
  } catch (const stepd::BadValue&) {
    throw stepd::Retry{"bad_output",
                       "the row of this step in the table stepd_once of the database " +
                           session_.address().name +
                           " has an output that is no JSON in base64: put it right "
                           "there"};
  }
}

void OnceTable::set_output(const std::string& json) {
  static_cast<void>(session_->run(stepd::once_set_output(context_.execute_key(), {}, json)));
}

bool OnceTable::undo() {
  return session_->run(stepd::once_undo(context_.execute_key(), {})).changed == 1;
}

Inspection OnceTable::inspect() {
  session_.begin();
  Answer answer;
  try {
    answer =
        session_->run("SELECT part, call_number FROM stepd_once WHERE execute_key = 'database'");
  } catch (const SqlError& error) {
    session_->roll_back();
    if (error.trouble() == Trouble::no_table) return {Standing::missing};
    throw;
  }
  session_->roll_back();
  Inspection inspection{Standing::other_name};
  for (const auto& row : answer.rows) {
    const std::string name = text_in(row, "part");
    if (name == session_.address().name) {
      const bool is_known = row.at("call_number") == boost::json::value(version);
      return {is_known ? Standing::ready : Standing::other_version, name};
    }
    inspection.names += (inspection.names.empty() ? "" : ", ") + name;
  }
  return inspection;
}

void OnceTable::throw_not_ours() {
  const Inspection found = inspect();
  if (found.standing == Standing::ready) {
    throw stepd::Retry{"row_not_written", "the database " + session_.address().name +
                                              " has not taken the row into its table stepd_once: "
                                              "see whether a trigger or a rule keeps it out"};
  }
  throw stepd::Retry{"table_" + word_of(found.standing),
                     problem_of(found, session_.address().name)};
}

std::string problem_of(const Inspection& inspection, const std::string& database) {
  const std::string named = "the database " + database;
  switch (inspection.standing) {
    case Standing::ready:
      return {};
    case Standing::missing:
      return named +
             " has no table stepd_once: run there what this prints: stepctl database table " +
             database;
    case Standing::other_version:
      return named +
             " has a table stepd_once of another version: install the version of stepd that made "
             "it, or a later one";
    case Standing::other_name:
      break;
  }
  if (inspection.names.empty()) {
    return named +
           " has no name in its table stepd_once: run there what this prints: stepctl database "
           "table " +
           database;
  }
  return named + " says in its table stepd_once that it is " + inspection.names +
         ": correct its address in the configuration, or, where it is the right one, the name: "
         "UPDATE stepd_once SET part = '" +
         database + "' WHERE execute_key = 'database'";
}

std::string word_of(Standing standing) {
  switch (standing) {
    case Standing::ready:
      return "ready";
    case Standing::missing:
      return "missing";
    case Standing::other_name:
      return "other_name";
    case Standing::other_version:
      return "other_version";
  }
  return {};
}

}  // namespace databases
