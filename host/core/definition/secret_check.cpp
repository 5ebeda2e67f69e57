#include "host/core/definition/secret_check.hpp"

#include <boost/json/value.hpp>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/schema/schema.hpp"
#include "model/http_connection.hpp"

namespace stepd::engine {
namespace {

bool takes_string_at(const StepType* type, const std::string& pointer) {
  const auto path = text::pointer_tokens(pointer).value_or(std::vector<std::string>{});
  if (path.empty()) return false;
  return type == nullptr || type->args_schema.empty() ||
         (text::types_at(type->args_schema.value(), path) & text::types_of("")).any();
}

}  // namespace

std::vector<text::Problem> take_secrets(JobDefinition& job, StepIndex step, const References& found,
                                        const Catalogue& catalogue, const std::string& place) {
  std::vector<text::Problem> problems;
  const std::string& type = job.steps[step].type;
  const std::string none_such =
      ", and there is none of this name for the step type " + type + " and the tenant " +
      job.tenant +
      ": its table [secret.NAME] in stepd's configuration lists them under steps and tenants";
  const auto take = [&](const std::string& pointer, const std::string& name) {
    const std::string names = "names the secret " + text::in_quotes(name);
    const auto grant = catalogue.secrets.find(name);
    if (grant == catalogue.secrets.end() || !grant->second.is_for_step(type) ||
        !grant->second.is_for_tenant(job.tenant)) {
      problems.push_back({std::string(unknown_secret_code), place + pointer, names + none_such});
    } else if (!takes_string_at(catalogue.find(type), pointer)) {
      problems.push_back(
          {"wrong_type", place + pointer,
           "is a secret, which is a string, and " + type + " does not accept a string here"});
    } else {
      job.secrets.push_back({step, pointer, name});
    }
  };
  for (const Reference& secret : found.secrets) take(secret.pointer, secret.target);
  for (const EmbeddedExpression& each : found.expressions) {
    for (const std::string& name : each.secrets) take(each.pointer, name);
  }
  return problems;
}

std::string connection_refusal(const JobDefinition& job, const StepDefinition& step,
                               const Catalogue& catalogue) {
  const std::string name = connection_in(step.type, step.args);
  if (name.empty()) return {};
  // A worker has its own configuration, and a user's type of that name has its own arguments.
  const StepType* type = catalogue.find(step.type);
  if (type == nullptr || type->is_of_workers() || !type->connector) return {};
  const auto grant = catalogue.connections.find(name);
  if (grant != catalogue.connections.end() && grant->second.is_for_tenant(job.tenant)) return {};
  return "the tenant " + job.tenant + " has no connection " + text::in_quotes(name) +
         ": add a table [connection.NAME] to stepd's configuration, and list the tenant in its "
         "tenants";
}

}  // namespace stepd::engine
