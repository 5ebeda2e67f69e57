#include "host/features/definitions/definition_warnings.hpp"

#include <boost/json/value.hpp>
#include <span>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"

namespace stepd::http {

using engine::SemaphoreLevel;

std::vector<text::Problem> warnings_of_schema(const engine::WorkflowLink& workflow,
                                              const engine::SemaphoreDefinition* queue) {
  if (workflow.args_schema.empty()) return {};
  const boost::json::value schema = text::value_of(workflow.args_schema.view());
  std::vector<text::Problem> warnings;
  for (const text::Problem& unfit : text::unfit_defaults(schema)) {
    warnings.push_back({"bad_default", "/args_schema" + unfit.pointer,
                        unfit.message + "; a job that relies on this default is refused"});
  }
  if (queue == nullptr || !queue->key) return warnings;
  for (const expression::Read& read : queue->key->reads()) {
    if (read.path.size() < 2 || read.path.front() != "args" || read.is_test) continue;
    if (text::types_at(schema, std::span(read.path).subspan(1)).any()) continue;
    warnings.push_back({"never_there", "/queue",
                        "has a key that reads the argument " + text::in_quotes(read.path[1]) +
                            ", which args_schema rules out: a job without a key is refused"});
    break;
  }
  return warnings;
}

std::vector<text::Problem> warnings_of_numbers(const engine::SemaphoreDefinition& definition) {
  const SemaphoreLevel& overall = definition.policy.overall;
  const SemaphoreLevel& keyed = definition.policy.per_key;
  std::vector<text::Problem> warnings;
  const auto warn = [&warnings](const std::string& field) {
    warnings.push_back({"never_reached", "/per_key/" + field,
                        "is never reached, because the overall " + field +
                            " is lower; raise that, or lower this"});
  };
  // The other overlap policies count a key's waiting jobs against its concurrency.
  const bool only_waits = definition.overlap == engine::Overlap::queue_all ||
                          definition.overlap == engine::Overlap::debounce;
  if (only_waits && overall.concurrency != 0 && keyed.concurrency > overall.concurrency) {
    warn("concurrency");
  }
  if (keyed.interval < overall.interval && keyed.burst >= overall.burst) warn("rate");
  return warnings;
}

}  // namespace stepd::http
