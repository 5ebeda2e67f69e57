#include "host/core/rules/pool_rules.hpp"

#include <algorithm>
#include <cstdint>

#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/sick_workers.hpp"
#include "model/no_process.hpp"

namespace stepd::engine {
namespace {

enum class Preference : std::uint8_t {
  unable,
  has_refused,
  has_missed_patch,
  able,
  preferred,
  has_executed
};

bool has_crashed(const StepState& step) {
  return step.crashes_in_row != 0 || step.last_error.code == "crashed";
}

/// Returns the build, without labels, that has crashed the step on only one worker. That machine
/// may be the cause, so the same build gets a call on another one (U20).
ModuleHash build_crashed_on_one_worker(const StepState& step, const std::string& type,
                                       const Catalogue& catalogue) {
  if (!has_crashed(step) || !has_failed_on_worker(step)) return {};
  const std::vector<WorkerKey>& failed_on = step.ran_on->failed_on;
  if (std::ranges::adjacent_find(failed_on, std::not_equal_to{}) != failed_on.end()) return {};
  for (const StepType* pool : serving_pools(catalogue, type, {})) {
    if (pool->module == step.module) return pool->pinned_as();
  }
  return {};
}

/// After a refusal, the pools that are younger than the refusing one go first. So the step reaches
/// the newest code, however many old pools there are. The same goes for a crash, because crashes
/// are counted on one build (A7).
Preference preference_for(const StepType& pool, const StepState& step, bool is_younger,
                          ModuleHash doubted_build) {
  if (std::ranges::count(step.changed_in, pool.module) != 0) return Preference::has_refused;
  if (step.yielded_by && has_yielded(step, pool.module)) return Preference::has_missed_patch;
  if (step.unfit_since && step.last_error.code == pool_unfit_code) {
    if (pool.module == step.module) return Preference::has_refused;
    return is_younger ? Preference::preferred : Preference::able;
  }
  if (step.phase != Phase::execute && pool.module == step.bound_to) return Preference::has_executed;
  if (!has_crashed(step) || pool.module == step.module || pool.pinned_as() == doubted_build)
    return Preference::able;
  return is_younger ? Preference::preferred : Preference::has_refused;
}

void add_pool(PoolChoice& choice, const StepType& pool) {
  if (has_absent_worker(pool)) return;
  const auto add = [&](const PoolMember& member) {
    if (!member.elsewhere) {
      if (choice.here.empty() || choice.here.back() != &pool) choice.here.push_back(&pool);
    } else if (choice.elsewhere == nullptr) {
      choice.elsewhere = &pool;
      choice.worker_elsewhere = member.key;
    }
  };
  if (!choice.barred || choice.awaits_absent_worker || pool.workers.members.empty())
    return add({.elsewhere = pool.elsewhere});
  for (const PoolMember& member : pool.workers.members) {
    if (!std::ranges::binary_search(choice.barred->keys, member.key)) add(member);
  }
}

}  // namespace

bool can_run(const StepType& pool, Phase phase, const StepTypeSnapshot& recorded, Pin pin) {
  if (phase == Phase::compensate && pool.kind != StepKind::saga) return false;
  if (phase == Phase::probe && !pool.offers_probe) return false;
  if (pool.is_function != recorded.is_function) return false;
  if (recorded.build) return pool.pinned_as() == *recorded.build;
  return pin == Pin::latest ||
         (pool.accepts_from <= recorded.version && recorded.version <= pool.version);
}

std::string suspicion_in_words(const StepState& step) {
  if (!is_suspect(step) || !is_pool_build(step.module)) return {};
  const bool has_cause =
      !step.last_error.message.empty() && step.last_error.code != worker_busy_code;
  return ". The step may have crashed or blocked a process" +
         (has_cause ? " (" + step.last_error.message + ")" : "") +
         ", so it is isolated, and a worker runs only " +
         (is_often_lost(step) ? "one such step" : "a few such steps") + " at a time";
}

PoolChoice choose_pools(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  PoolChoice choice;
  const StepTypeSnapshot* recorded = snapshot(job, step);
  if (recorded == nullptr) return choice;

  const StepState& state = job.steps[step];
  const std::string& type = job.definition->steps[step].type;
  const ModuleHash doubted_build = build_crashed_on_one_worker(state, type, catalogue);
  boost::container::small_vector<const StepType*, 4> pools;
  Preference best = Preference::has_refused;
  bool is_younger = true;
  const std::string_view label = label_of(job, step);
  const auto consider = [&](const StepType& pool) {
    if (pool.pool != PoolState::serving || !fits_label(pool, label)) return;
    is_younger = is_younger && pool.module != state.module;
    const Preference found = can_run(pool, state.phase, *recorded, job.definition->pin)
                                 ? preference_for(pool, state, is_younger, doubted_build)
                                 : Preference::unable;
    if (found < best || (found > best && !pools.empty())) choice.passes_over_a_pool = true;
    if (found > best) pools.clear();
    best = std::max(best, found);
    if (found == best) pools.push_back(&pool);
  };
  consider(*catalogue.find(type));
  for (const EarlierBuild& build : catalogue.earlier_builds(type)) consider(build.type);
  if (pools.empty()) return choice;
  for (const EarlierBuild& build : catalogue.earlier_builds(type)) {
    if (has_absent_worker(build.type) && fits_label(build.type, label))
      pools.push_back(&build.type);
  }
  choice.barred = barred_workers(job, step, {pools.data(), pools.size()});
  for (const StepType* pool : pools) add_pool(choice, *pool);
  if (!choice.here.empty() || choice.elsewhere != nullptr) return choice;
  choice.awaits_absent_worker = true;
  for (const StepType* pool : pools) add_pool(choice, *pool);
  return choice;
}

std::string avoidance_in_words(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const PoolChoice choice = choose_pools(job, step, catalogue);
  if (!choice.barred || choice.barred->keys.empty()) return {};
  const StepState& state = job.steps[step];
  if (!has_failed_on_worker(state)) return ". Workers that keep failing this type are resting";
  return ". Its last call ran on " + state.ran_on->last +
         ", and the retry avoids workers that have failed";
}

std::optional<Duration> wait_after_return(const StepState& step, const Outcome& outcome,
                                          TimePoint now) {
  if (outcome.kind != OutcomeKind::not_started) return std::nullopt;
  constexpr Duration after_busy = std::chrono::milliseconds(20);
  if (outcome.error.code == no_process_code) {
    return std::max(outcome.retry_after.value_or(after_busy), after_busy);
  }
  const bool lacks_type = outcome.error.code == type_missing_code;
  if (!is_pool_build(step.module) && !lacks_type) {
    // The remote plugin asks for no delay if the call has waited in a step server's queue (J11).
    const bool has_waited =
        outcome.error.code == pool_unfit_code && outcome.retry_after == Duration::zero();
    return has_waited ? std::optional(after_busy) : std::nullopt;
  }
  // The workers that may take one more suspect can be busy for long, while others have free slots.
  if (outcome.error.code == worker_busy_code) return (is_suspect(step) ? 10 : 1) * after_busy;
  if (outcome.error.code != pool_unfit_code && !lacks_type) return std::nullopt;
  // The last 20 calls, which a journal keeps (D6), then span more than `unfit_attention_after`.
  constexpr Duration longest = std::chrono::seconds(40);
  constexpr Duration shortest = std::chrono::milliseconds(100);
  return std::clamp((now - step.unfit_since.value_or(now)) / 2, shortest, longest);
}

}  // namespace stepd::engine
