#include "host/engine/queues_and_limits.hpp"

#include <algorithm>
#include <stdexcept>

#include "host/definition/limit_order.hpp"

namespace stepd::engine {

std::optional<PolicyEdit> QueuesAndLimits::put(const StoredDefinition& row, TimePoint now) {
  const DefinitionKey& key = row.key;
  if (key.kind == DefinitionKind::schedule) {
    active_schedules_.erase({key.tenant, key.name});
    if (!row.paused && !row.deleted_at) active_schedules_.emplace(key.tenant, key.name);
  }
  const bool is_queue = key.kind == DefinitionKind::queue;
  if (!is_queue && key.kind != DefinitionKind::limit) return std::nullopt;
  if (is_queue) {
    queues_.erase({key.tenant, key.name});
    damaged_queues_.erase({key.tenant, key.name});
  } else {
    std::erase_if(limits_, [&key](const Limit& limit) { return limit.name == key.name; });
    damaged_limits_.erase(key.name);
  }
  PolicyEdit edit{.owner = {key.tenant, key.kind, key.name}, .at = now};
  if (row.deleted_at) return edit;
  ParsedSemaphore parsed = parse_semaphore(key.kind, row.content.view());
  if (row.damaged && is_queue) damaged_queues_.emplace(key.tenant, key.name);
  if (row.damaged && !is_queue) damaged_limits_[key.name].step = parsed.definition.step;
  // The store keeps its numbers apart from its text, and the daemon reports the damage (D10).
  if (row.damaged && !parsed.problems.empty()) return std::nullopt;
  if (!parsed.problems.empty()) {
    // Running without it would break the limit.
    throw std::runtime_error("the stored " + std::string(kind_name(key.kind)) + " " + key.name +
                             " cannot be read (" + parsed.problems.front().pointer + " " +
                             parsed.problems.front().message + "); put back a backup");
  }
  edit.policy = parsed.definition.policy;
  edit.policy->paused = row.paused || row.damaged;
  if (is_queue) {
    queues_.emplace(std::pair(key.tenant, key.name), std::move(parsed.definition));
    return edit;
  }
  limits_.push_back({key.name, std::move(parsed.definition)});
  std::ranges::sort(limits_, {},
                    [](const Limit& limit) { return limit_rank(limit.definition, limit.name); });
  return edit;
}

const SemaphoreDefinition* QueuesAndLimits::queue(const std::string& tenant,
                                                  const std::string& name) const {
  const auto found = queues_.find({tenant, name});
  return found == queues_.end() ? nullptr : &found->second;
}

/// Damage hardly turns a pattern into one of other step types. A pattern of none may have been any.
const std::string* QueuesAndLimits::damaged_limit_for(std::string_view step_type,
                                                      const Catalogue& catalogue) const {
  for (const auto& damaged : damaged_limits_) {
    const auto is_meant = [&](const auto& type) {
      return matches_step(damaged.second, type.first);
    };
    if (matches_step(damaged.second, step_type) ||
        std::ranges::none_of(catalogue.types, is_meant)) {
      return &damaged.first;
    }
  }
  return nullptr;
}

bool QueuesAndLimits::has_breaker(std::string_view limit) const {
  const auto found = std::ranges::find(limits_, limit, &Limit::name);
  if (found == limits_.end()) return false;
  const SemaphorePolicy& policy = found->definition.policy;
  return policy.overall.breaker_failures != 0 || policy.per_key.breaker_failures != 0;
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
    auto key = spelled_semaphore_key(*limit.key, input);
    auto* found = std::get_if<text::ValueName>(&key);
    if (found == nullptr) return Match{name, std::string()};
    return Match{name, std::move(found->text), std::move(found->spellings)};
  }
  return std::nullopt;
}

}  // namespace stepd::engine
