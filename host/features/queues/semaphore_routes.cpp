#include <algorithm>
#include <iterator>
#include <ranges>
#include <span>
#include <utility>

#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/queues/failed_calls.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "storage/semaphore_rules.hpp"

namespace stepd::http {
namespace {

using engine::DefinitionKind;
using engine::SemaphoreLevel;
using storage::Semaphore;

constexpr std::size_t holders_max = 20;
constexpr std::size_t keys_max = 100;
constexpr std::size_t affected_max = 10;
constexpr std::size_t tenants_searched_max = 100;
constexpr std::size_t breakers_counted_max = 10'000;

std::vector<Semaphore> open_breakers_of(storage::Reader& reader, DefinitionKind kind) {
  if (kind != DefinitionKind::limit) return {};
  return reader.open_breakers(breakers_counted_max);
}

/// Reads the state of one queue or limit.
class SemaphoreState {
 public:
  SemaphoreState(const Scope& scope, const engine::StoredDefinition& row)
      : reader_(scope.host.reader()),
        row_(row),
        now_(scope.host.now().wall),
        owner_{row.key.tenant, row.key.kind, row.key.name},
        policy_(reader_.policy(owner_).value_or(engine::SemaphorePolicy{})),
        overall_(reader_.semaphore({owner_}).value_or(Semaphore{})) {}

  /// Returns the fields that it has both in a list and alone.
  template <class Summary>
  [[nodiscard]] Summary summary(const std::vector<Semaphore>& open_breakers) const {
    const auto open = std::ranges::count_if(
        open_breakers, [this](const Semaphore& each) { return each.name.owner == owner_; });
    auto summary = counts_of<Summary>(overall_, policy_.overall);
    summary.name = owner_.name;
    summary.paused = row_.paused;
    summary.definition = row_.content;
    summary.applied_at = to_text(row_.at);
    summary.open_breakers = open;
    summary.attention = open != 0 || overall_.open;
    return summary;
  }

  /// With a key, only its holders and its semaphore are listed.
  [[nodiscard]] api::Semaphore details(const std::vector<Semaphore>& open_breakers,
                                       const std::optional<std::string>& key) const {
    auto details = summary<api::Semaphore>(open_breakers);
    details.next_at = next_grant(overall_, policy_.overall);
    for (const engine::Permit& permit : reader_.holders({owner_, key}, holders_max)) {
      if (permit.slot != engine::vacancy_slot && permit.slot != engine::return_slot) {
        details.holders.push_back(holder_of(permit));
      }
    }
    std::vector<Semaphore> keys;
    if (!key) {
      keys = reader_.key_semaphores(owner_, std::nullopt, keys_max + 1);
    } else if (auto found = reader_.semaphore({owner_, key})) {
      keys.push_back(*std::move(found));
    }
    details.more_keys = cut_to(keys_max, keys);
    for (const Semaphore& semaphore : keys) {
      auto line = counts_of<api::SemaphoreKey>(semaphore, policy_.per_key);
      line.key = semaphore.name.key.value_or("");
      line.next_at = next_grant(semaphore, policy_.per_key);
      details.keys.push_back(std::move(line));
    }
    return details;
  }

  /// Adds the errors behind the open breakers and the jobs that wait at them; with a key, behind
  /// its breaker and the overall one (Q11).
  [[nodiscard]] api::Semaphore with_affected_jobs(api::Semaphore limit, std::vector<Semaphore> open,
                                                  const std::optional<std::string>& key) const {
    std::erase_if(open, [&](const Semaphore& each) {
      return each.name.owner != owner_ || (key && each.name.key && each.name.key != key);
    });
    std::vector<engine::Permit> waiters;
    for (std::size_t at = 0; at < std::min(open.size(), affected_max); ++at) {
      const std::size_t room = affected_max - waiters.size();
      if (room != 0)
        std::ranges::move(reader_.waiters(open[at].name, room), std::back_inserter(waiters));
    }
    limit.failed_calls.emplace();
    if (!open.empty()) {
      limit.failed_calls = failures({owner_.name, overall_.open ? std::nullopt : key}, waiters);
    }
    auto& blocked = limit.blocked.emplace();
    for (const engine::Permit& waiter : waiters) blocked.push_back(holder_of(waiter));
    return limit;
  }

 private:
  [[nodiscard]] std::vector<api::SemaphoreFailedCall> failures(
      engine::BreakerName breaker, std::span<const engine::Permit> waiters) const {
    FailedCallSearch search{std::move(breaker), {}, affected_max, waiters};
    for (storage::TenantLine& tenant : reader_.tenants({}, tenants_searched_max)) {
      search.tenants.push_back(std::move(tenant.name));
    }
    std::vector<api::SemaphoreFailedCall> lines;
    for (const FailedCall& call : failed_calls(reader_, search) | std::views::take(affected_max)) {
      lines.push_back({.job = engine::to_text(call.job),
                       .tenant = call.tenant,
                       .step = call.step,
                       .at = to_text(call.at),
                       .error = error_field(call.error)});
    }
    return lines;
  }

  template <class Counts>
  [[nodiscard]] static Counts counts_of(const Semaphore& semaphore, const SemaphoreLevel& level) {
    Counts counts{.running = semaphore.counts.running(),
                  .retrying = semaphore.counts.vacant,
                  .granted = semaphore.counts.granted,
                  .waiting = semaphore.counts.waiting + semaphore.counts.waiting_for_keys};
    if (level.breaker_failures == 0) return counts;
    counts.breaker = api::Breaker{.open = semaphore.open, .failures = semaphore.failures};
    if (semaphore.open)
      counts.breaker->retry_at = to_text(semaphore.failed_at + level.breaker_pause);
    return counts;
  }

  [[nodiscard]] std::optional<std::string> next_grant(const Semaphore& semaphore,
                                                      const SemaphoreLevel& level) const {
    auto next = storage::next_by_rate(semaphore, level);
    if (next && semaphore.counts.waiting > semaphore.counts.waiting_first) {
      next = std::max(*next, storage::quiet_until(semaphore, level));
    }
    return maybe_text(next > now_ ? next : std::nullopt);
  }

  [[nodiscard]] api::SemaphoreHolder holder_of(const engine::Permit& permit) const {
    api::SemaphoreHolder holder{.job = engine::to_text(permit.job), .key = permit.key};
    if (!engine::is_of_call(permit.slot)) return holder;
    if (const auto job = engine::unless_damaged(reader_.find(permit.job))) {
      const StepIds steps = step_ids(engine::decode_definition(job->definition));
      const engine::StepIndex step = engine::step_of_slot(permit.slot);
      if (step < steps.ids.size()) holder.step = steps.id_of(step);
      holder.tenant = job->tenant;
    }
    return holder;
  }

  storage::Reader& reader_;
  const engine::StoredDefinition& row_;
  engine::TimePoint now_;
  engine::SemaphoreOwner owner_;
  engine::SemaphorePolicy policy_;
  Semaphore overall_;
};

template <class Page>
Page list_semaphores(const Scope& scope, const api::ListQueuesRequest& request,
                     DefinitionKind kind) {
  storage::Reader& reader = scope.host.reader();
  const std::vector<Semaphore> open_breakers = open_breakers_of(reader, kind);
  const DefinitionPage page = definition_keys(scope, request, kind);
  const auto line_of = [&](const engine::StoredDefinition& row) {
    return SemaphoreState(scope, row).summary<api::SemaphoreLine>(open_breakers);
  };
  return {page.lines<api::SemaphoreLine>(reader, line_of), page.next};
}

}  // namespace

api::QueuePage list_queues(const Scope& scope, const api::ListQueuesRequest& request) {
  return list_semaphores<api::QueuePage>(scope, request, DefinitionKind::queue);
}

api::Semaphore show_queue(const Scope& scope, const api::ShowQueueRequest& request) {
  const engine::StoredDefinition row = find_definition(scope, request, DefinitionKind::queue);
  return SemaphoreState(scope, row).details({}, request.key);
}

api::DefinitionChanges delete_queue(const Scope& scope, const api::DeleteQueueRequest& request) {
  return delete_definition(scope, request, DefinitionKind::queue);
}

api::PauseAnswer pause_queue(const Scope& scope, const api::PauseQueueRequest& request) {
  return set_paused(scope, request, DefinitionKind::queue, true);
}

api::PauseAnswer resume_queue(const Scope& scope, const api::ResumeQueueRequest& request) {
  return set_paused(scope, request, DefinitionKind::queue, false);
}

api::LimitPage list_limits(const Scope& scope, const api::ListLimitsRequest& request) {
  return list_semaphores<api::LimitPage>(scope, request, DefinitionKind::limit);
}

api::Semaphore show_limit(const Scope& scope, const api::ShowLimitRequest& request) {
  const engine::StoredDefinition row = find_definition(scope, request, DefinitionKind::limit);
  const SemaphoreState state(scope, row);
  const std::vector<Semaphore> open = open_breakers_of(scope.host.reader(), DefinitionKind::limit);
  return state.with_affected_jobs(state.details(open, request.key), open, request.key);
}

api::DefinitionChanges delete_limit(const Scope& scope, const api::DeleteLimitRequest& request) {
  return delete_definition(scope, {request, request.actor}, DefinitionKind::limit);
}

api::PauseAnswer pause_limit(const Scope& scope, const api::PauseLimitRequest& request) {
  return set_paused(scope, request, DefinitionKind::limit, true);
}

api::PauseAnswer resume_limit(const Scope& scope, const api::ResumeLimitRequest& request) {
  return set_paused(scope, request, DefinitionKind::limit, false);
}

}  // namespace stepd::http
