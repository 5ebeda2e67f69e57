#include "host/engine/queues_and_limits.hpp"

#include <algorithm>
#include <stdexcept>
#include <tuple>

namespace stepd::engine {

std::optional<PolicyEdit> QueuesAndLimits::put(const StoredDefinition& row, TimePoint now) {
  const DefinitionKey& key = row.key;
  const bool is_queue = key.kind == DefinitionKind::queue;
  if (!is_queue && key.kind != DefinitionKind::limit) return std::nullopt;
  if (is_queue) {
    queues_.erase({key.tenant, key.name});
  } else {
    std::erase_if(limits_, [&key](const Limit& limit) { return limit.name == key.name; });
  }
  PolicyEdit edit{.owner = {key.tenant, key.kind, key.name}, .at = now};
  if (row.deleted_at) return edit;
  ParsedSemaphore parsed = parse_semaphore(key.kind, row.content.view());
  if (!parsed.problems.empty()) {
    // Running without it would break the limit.
    throw std::runtime_error("the stored " + std::string(kind_name(key.kind)) + " " + key.name +
                             " cannot be read (" + parsed.problems.front().pointer + " " +
                             parsed.problems.front().message + "); put back a backup");
  }
  edit.policy = parsed.definition.policy;
  edit.policy->paused = row.paused;
  if (is_queue) {
    queues_.emplace(std::pair(key.tenant, key.name), std::move(parsed.definition));
    return edit;
  }
  limits_.push_back({key.name, std::move(parsed.definition)});
  std::ranges::sort(limits_, {}, [](const Limit& limit) {
    const std::string& step = limit.definition.step;
    const bool is_prefix = step.ends_with('*');
    return std::tuple(-(std::ssize(step) - (is_prefix ? 1 : 0)), is_prefix,
                      !limit.definition.condition, std::string_view(limit.name));
  });
  return edit;
}

const SemaphoreDefinition* QueuesAndLimits::queue(const std::string& tenant,
                                                  const std::string& name) const {
  const auto found = queues_.find({tenant, name});
  return found == queues_.end() ? nullptr : &found->second;
}

std::optional<QueuesAndLimits::Match> QueuesAndLimits::limit_for(
    std::string_view step_type, std::string_view tenant,
    const std::function<std::optional<text::JsonText>()>& args) const {
  std::optional<text::JsonText> known;
  for (const auto& [name, limit] : limits_) {
    if (!matches_step(limit, step_type)) continue;
    if (!limit.condition && !limit.key) return Match{name, std::nullopt};
    if (!known) known = args();
    if (!known) return std::nullopt;
    const SemaphoreInput input{tenant, known->view()};
    if (!condition_holds(limit, input)) continue;
    if (!limit.key) return Match{name, std::nullopt};
    auto key = semaphore_key(*limit.key, input);
    auto* text = std::get_if<std::string>(&key);
    return Match{name, text != nullptr ? std::move(*text) : std::string()};
  }
  return std::nullopt;
}

}  // namespace stepd::engine
