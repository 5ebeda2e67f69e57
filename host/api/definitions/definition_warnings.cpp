#include "host/api/definitions/definition_warnings.hpp"

#include <algorithm>
#include <boost/json/value.hpp>
#include <span>

#include "host/definition/ignored_settings.hpp"
#include "host/definition/limit_order.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/json_value.hpp"
#include "host/text/schema.hpp"

namespace stepd::http {
namespace {

using engine::SemaphoreLevel;

/// Names a restriction of `lost` that neither of the other two levels imposes; empty: none.
std::string_view lost_restriction(const SemaphoreLevel& lost, const SemaphoreLevel& one,
                                  const SemaphoreLevel& other) {
  const auto keeps_concurrency = [&lost](const SemaphoreLevel& level) {
    return level.concurrency != 0 && level.concurrency <= lost.concurrency;
  };
  if (lost.concurrency != 0 && !keeps_concurrency(one) && !keeps_concurrency(other)) {
    return "concurrency";
  }
  if (lost.interval > std::max(one.interval, other.interval)) return "rate";
  const bool keeps_breaker = one.breaker_failures != 0 || other.breaker_failures != 0;
  return lost.breaker_failures != 0 && !keeps_breaker ? "breaker" : "";
}

}  // namespace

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
    warnings.push_back({std::string(engine::setting_ignored_code), "/per_key/" + field,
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

std::string hiding_of(const NamedLimit& winner, const NamedLimit& loser,
                      const engine::Catalogue& catalogue) {
  const engine::SemaphoreDefinition& first = winner.definition;
  const engine::SemaphoreDefinition& second = loser.definition;
  if (engine::limit_rank(first, winner.name) >= engine::limit_rank(second, loser.name)) return {};
  // Limits of one pattern with conditions that read the same fields usually divide its calls.
  if (first.step == second.step && first.condition && second.condition &&
      first.condition->reads() == second.condition->reads()) {
    return {};
  }
  const auto shared = std::ranges::find_if(catalogue.types, [&](const auto& type) {
    return engine::matches_step(first, type.first) && engine::matches_step(second, type.first);
  });
  if (shared == catalogue.types.end()) return {};
  const bool has_same_key = first.key && second.key && first.key->reads() == second.key->reads();
  std::string_view lost = lost_restriction(second.policy.overall, first.policy.overall, {});
  if (lost.empty()) {
    lost = lost_restriction(second.policy.per_key, first.policy.overall,
                            has_same_key ? first.policy.per_key : SemaphoreLevel{});
  }
  if (lost.empty() && second.policy.paused && !first.policy.paused) lost = "pause";
  if (lost.empty()) return {};
  return "only one limit applies to a call, and " + text::in_quotes(winner.name) + " goes before " +
         text::in_quotes(loser.name) + ", whose " + std::string(lost) +
         " does not hold for calls of " + shared->first +
         " that match both: put both restrictions into the limit that applies";
}

}  // namespace stepd::http
