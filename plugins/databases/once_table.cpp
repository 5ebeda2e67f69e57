#include "plugins/databases/once_table.hpp"

#include <stepd/outcome.hpp>
#include <utility>

namespace databases {

stepd::OnceRow row_of(const stepd::Context& context, std::string_view state) {
  return {.execute_key = std::string{context.execute_key()},
          .state = std::string{state},
          .job = std::string{context.job_id()},
          .call = static_cast<std::int64_t>(context.facts().call()),
          .at_unix_ms = context.now().time_since_epoch().count()};
}

bool OnceTable::insert(std::string_view state) {
  session_.begin();
  try {
    if (backend_.insert(session_, row_of(context_, state))) return true;
  } catch (const SqlError& error) {
    session_->roll_back();
    if (error.trouble() == Trouble::duplicate) return false;
    throw;
  }
  session_->roll_back();
  throw_not_ours();
}

OnceTable::Row OnceTable::existing() {
  if (auto row = find()) return *std::move(row);
  throw stepd::Retry{"row_removed",
                     "the row of this step in the table stepd_once of the database " +
                         session_.address().name + " was removed while it was looked at"};
}

std::optional<OnceTable::Row> OnceTable::find() {
  const auto stored = backend_.find(session_, std::string{context_.execute_key()});
  if (!stored) return std::nullopt;
  Row row{stored->state};
  if (!stored->output) return row;
  try {
    row.output = stepd::JsonText{*stored->output};
    return row;
  } catch (const stepd::BadValue&) {
    throw stepd::Retry{"bad_output",
                       "the row of this step in the table stepd_once of the database " +
                           session_.address().name +
                           " has an output that is not JSON (in an SQL database, JSON in "
                           "base64): correct it there"};
  }
}

void OnceTable::set_output(const std::string& json) {
  backend_.set_output(session_, std::string{context_.execute_key()}, json);
}

bool OnceTable::undo() { return backend_.undo(session_, std::string{context_.execute_key()}); }

void OnceTable::throw_not_ours() {
  const Inspection found = backend_.inspect(session_);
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
         ": correct its address in the configuration, or, where it is the right one, the name: " +
         inspection.renaming;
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
