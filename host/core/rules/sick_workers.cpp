#include "host/core/rules/sick_workers.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>

#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/worker_label.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

constexpr std::size_t failures_kept = 8;
constexpr Duration avoidance_max = std::chrono::seconds(10);

/// Only the workers of the lowest rank get the call.
using Rank = std::pair<bool, std::ptrdiff_t>;

struct Ranking {
  const StepState& step;
  bool spares_failing = false;
  bool has_few_attempts = false;

  [[nodiscard]] Rank of(const PoolMember& member) const {
    const bool is_failing = member.health != Health::healthy;
    if (!has_failed_on_worker(step)) return {spares_failing && member.health == Health::resting, 0};
    const WorkerHistory& history = *step.ran_on;
    if (history.avoids == Avoidance::resting) return {spares_failing && is_failing, 0};
    if (has_few_attempts) return {is_failing, std::ranges::count(history.failed_on, member.key)};
    return {spares_failing && is_failing, history.failed_on.back() == member.key ? 1 : 0};
  }
};

}  // namespace

void note_worker(JobState& job, const CallEnded& entry) {
  if (entry.outcome == OutcomeKind::not_started) return;
  StepState& step = job.steps[entry.step];
  WorkerHistory& history = step.ran_on.ensure();
  history.last = entry.worker;
  if (step.phase != Phase::execute || is_function(job, entry.step)) return;
  if (entry.outcome == OutcomeKind::succeeded || entry.outcome == OutcomeKind::suspended) {
    history.failed_on.clear();
  }
  const bool was_stopped =
      std::holds_alternative<Stopping>(step.condition) && entry.outcome != OutcomeKind::timed_out;
  if (!is_charged_failure(entry.outcome) || was_stopped) return;
  if (history.failed_on.size() == failures_kept) history.failed_on.erase(history.failed_on.begin());
  history.failed_on.push_back(worker_key(entry.worker));
  history.avoids = Avoidance::failed;
}

bool has_ready_retry(const JobState& job) {
  return std::ranges::any_of(job.steps, [](const StepState& step) {
    return has_failed_on_worker(step) && std::holds_alternative<Ready>(step.condition);
  });
}

bool has_few_attempts(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  const RetryPolicy& policy = policy_of(known_snapshot(job, step), Phase::execute);
  const bool is_last = policy.ends() && state.attempts + 1 >= policy.attempts_max;
  return state.crashes_in_row != 0 || (is_last && !is_retried_past_limit(job, step));
}

std::vector<const StepType*> present_and_absent_pools(const Catalogue& catalogue,
                                                      std::string_view type,
                                                      std::string_view label) {
  std::vector<const StepType*> pools = serving_pools(catalogue, type, label);
  for (const EarlierBuild& build : catalogue.earlier_builds(type)) {
    if (has_absent_worker(build.type) && fits_label(build.type, label))
      pools.push_back(&build.type);
  }
  return pools;
}

Rare<BarredWorkers> barred_workers(const JobState& job, StepIndex step,
                                   std::span<const StepType* const> pools) {
  const StepState& state = job.steps[step];
  const bool is_retry = has_failed_on_worker(state);
  const auto has_failing = [](const StepType* pool) { return pool->workers.has_failing_member(); };
  const bool avoids =
      is_retry ? state.ran_on->avoids != Avoidance::none : std::ranges::any_of(pools, has_failing);
  if (state.phase != Phase::execute || !avoids) return {};

  const Ranking ranking{state, spares_failing(pools), is_retry && has_few_attempts(job, step)};
  std::map<WorkerKey, Rank> ranks;
  for (const StepType* pool : pools) {
    for (const PoolMember& member : pool->workers.members) {
      const Rank rank = ranking.of(member);
      Rank& known = ranks.try_emplace(member.key, rank).first->second;
      known = std::max(known, rank);
    }
  }
  Rank lowest{true, failures_kept};
  for (const auto& [key, rank] : ranks) lowest = std::min(lowest, rank);
  BarredWorkers barred{.spares_resting = ranking.spares_failing && !lowest.first};
  for (const auto& [key, rank] : ranks) {
    if (rank != lowest) barred.keys.push_back(key);
  }
  if (barred == BarredWorkers{}) return {};
  return barred;
}

bool may_end_avoidance(const JobState& job, StepIndex step, TimePoint now) {
  const StepState& state = job.steps[step];
  if (!has_failed_on_worker(state) || state.ran_on->avoids == Avoidance::none ||
      !std::holds_alternative<Ready>(state.condition)) {
    return false;
  }
  const Duration waited = now - state.ready_since;
  const Duration left = deadline_of(job).value_or(state.ready_since) - state.ready_since;
  if (left > Duration{} && waited >= left / 4) return true;
  return state.ran_on->avoids == Avoidance::failed && waited >= avoidance_max &&
         !has_few_attempts(job, step);
}

}  // namespace stepd::engine
