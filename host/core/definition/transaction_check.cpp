#include "host/core/definition/transaction_check.hpp"

#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"

namespace stepd::engine {

std::optional<text::Problem> complete_transaction(JobDefinition& job, const Catalogue& catalogue) {
  // Who is asked about it is not a database.
  if (!job.steps.empty() && !job.steps.back().type.empty()) return std::nullopt;
  const std::string& name = job.transaction->database;
  const text::Place root;
  const text::Place transaction = root.at("transaction");
  const std::string place = transaction.at("database").pointer();
  const Database* database = find_database(catalogue.databases, name, job.tenant);
  if (!job.steps.empty()) {
    StepDefinition& step = job.steps.back();
    step.args = text::JsonText("{\"database\":" + text::in_quotes(name) + "}");
    step.type = (database ? database->driver : "no") + ".committed";
  }
  const bool is_marked = database && database->name.find(tenant_mark) != std::string::npos;
  if (is_marked && (job.tenant == "." || job.tenant == "..")) {
    return text::Problem{"bad_tenant", place,
                         "is a database of each tenant, and " + text::in_quotes(job.tenant) +
                             " would lead to another folder: give the tenant another name"};
  }
  if (database) return std::nullopt;
  if (name.empty()) {
    return text::Problem{"missing_member", place,
                         "is missing or empty; name the database of the transaction"};
  }
  return text::Problem{"unknown_database", place,
                       "names no database of the tenant " + text::in_quotes(job.tenant) +
                           " (see: GET /v1/databases); databases are named in the configuration, "
                           "[database.NAME]"};
}

}  // namespace stepd::engine
