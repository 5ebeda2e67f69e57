#include "host/core/engine/queues_and_limits.hpp"

#include <algorithm>
#include <bitset>
#include <stdexcept>
#include <tuple>

namespace stepd::engine {
namespace {

/// The lowest rank goes first (L1). It borrows `name`.
auto limit_rank(const SemaphoreDefinition& limit, std::string_view name) {
  const bool is_prefix = limit.step.ends_with('*');
  return std::tuple(-(std::ssize(limit.step) - (is_prefix ? 1 : 0)), is_prefix, !limit.condition,
                    name);
}

/// These are a concurrency, a rate and a breaker, each overall and per key.
using Restrictions = std::bitset<6>;

Restrictions restrictions_of(const SemaphorePolicy& policy) {
  Restrictions stated;
  for (const SemaphoreLevel& level : {policy.overall, policy.per_key}) {
    stated <<= 3;
    stated[0] = level.concurrency != 0;
    stated[1] = level.interval != Duration::zero();
    stated[2] = level.breaker_failures != 0;
  }
  return stated;
}

}  // namespace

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
  parsed.definition.policy.paused = edit.policy->paused;
  limits_.push_back({key.name, std::move(parsed.definition), row.applied});
  std::ranges::sort(limits_, {}, [](const Limit& limit) {
    return std::pair(limit.is_applied, limit_rank(limit.definition, limit.name));
  });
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

bool QueuesAndLimits::has_several_limits_for(std::string_view step_type) const {
  const auto matches = [&](const Limit& limit) {
    return matches_step(limit.definition, step_type);
  };
  return limits_.size() > 1 && std::ranges::count_if(limits_, matches) > 1;
}

std::vector<QueuesAndLimits::Match> QueuesAndLimits::limits_for(
    std::string_view step_type, std::string_view tenant,
    const std::function<std::optional<text::JsonText>()>& args) const {
  std::vector<Match> matches;
  std::optional<text::JsonText> known;
  Restrictions replaced;
  std::ptrdiff_t selective = 0;
  for (const auto& [name, limit, is_applied] : limits_) {
    if (!matches_step(limit, step_type)) continue;
    const Restrictions stated = restrictions_of(limit.policy);
    if (replaced.any() && (stated & ~replaced).none() && !limit.policy.paused) continue;
    if (!known && (limit.condition || limit.key)) {
      known = args();
      if (!known) return {};
    }
    const SemaphoreInput input{tenant, known ? known->view() : std::string_view()};
    if (!condition_holds(limit, input)) continue;
    // A call that waits for a few calls' limit must not hold the permit of everybody's meanwhile.
    const bool is_selective = limit.condition || limit.key;
    Match& match =
        *matches.emplace(is_selective ? matches.begin() + selective++ : matches.end(), name);
    if (limit.key) {
      auto key = spelled_semaphore_key(*limit.key, input);
      auto* found = std::get_if<text::ValueName>(&key);
      match.key = found != nullptr ? std::move(found->text) : std::string();
      if (found != nullptr) match.spellings = std::move(found->spellings);
    }
    if (is_applied && stated.none()) break;  // It is an exemption.
    if (is_applied) replaced |= stated;
  }
  return matches;
}

}  // namespace stepd::engine
