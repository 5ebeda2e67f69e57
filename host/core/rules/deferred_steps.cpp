#include "host/core/rules/deferred_steps.hpp"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "model/codec.hpp"

namespace stepd::engine {
namespace {

const Deferrals& deferrals_of(const JobState& job, StepIndex step) {
  static const Deferrals none;
  if (!job.deferred) return none;
  const auto found = job.deferred->find(step);
  return found == job.deferred->end() ? none : found->second;
}

/// In a rollback, the function's compensation comes first.
bool has_function_ended(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  if (state.children.open || job.progress.active.contains(step)) return false;
  return !job.backward || state.phase == Phase::compensate ||
         std::holds_alternative<Left>(state.condition) || !needs_compensation(job, step);
}

}  // namespace

bool has_deferred(const JobState& job, StepIndex step) {
  return !deferrals_of(job, step).waiting.empty();
}

std::optional<std::uint32_t> last_deferred(const JobState& job, StepIndex step) {
  return deferrals_of(job, step).last_started;
}

/// The trim of a journal keeps only the last `ChildrenSpawned` (D6), so each has the whole count.
void record_deferred(Entries& entries, const JobState& job, StepIndex step,
                     const Outcome& outcome) {
  const Deferrals& recorded = deferrals_of(job, step);
  const bool defers = outcome.flow && !outcome.flow->deferred.empty();
  if (recorded.waiting.empty() && !defers) return;
  std::uint32_t next = std::max(recorded.next_number, defers ? outcome.flow->operations : 0U);
  if (auto* spawned = std::get_if<ChildrenSpawned>(&entries.back())) {
    for (const Spawn& spawn : outcome.spawns) {
      if (is_name_of_undo(spawn.key)) continue;
      next = std::max(next, static_cast<std::uint32_t>(std::stoul(spawn.key)) + 1);
    }
    spawned->next_number = next;
  }
  if (!defers) return;
  for (const DeferredStep& each : outcome.flow->deferred) {
    if (std::ranges::count(recorded.waiting, each.key_name, &DeferredStep::key_name) != 0) continue;
    entries.emplace_back(StepDeferred{.step = step, .deferred = each, .next_number = next});
  }
}

Entries start_deferred(const JobState& job) {
  if (!job.deferred) return {};
  for (const auto& [step, deferrals] : *job.deferred) {
    if (deferrals.waiting.empty() || !has_function_ended(job, step)) continue;
    return {DeferredStarted{.step = step, .number = deferrals.next_number},
            ChildrenSpawned{.step = step, .count = 1}};
  }
  return {};
}

Spawn next_deferred(const JobState& job, StepIndex step) {
  const Deferrals& deferrals = deferrals_of(job, step);
  const DeferredStep& next = deferrals.waiting.back();
  auto body = std::make_shared<JobDefinition>(decode_definition(next.definition));
  body->key_root = next.key_name;
  return {.key = std::to_string(deferrals.next_number),
          .definition = std::move(body),
          .operation = next.operation};
}

void apply_deferral(JobState& job, const StepDeferred& entry) {
  Deferrals& deferrals = job.deferred.ensure()[entry.step];
  deferrals.waiting.push_back(entry.deferred);
  deferrals.next_number = entry.next_number;
}

/// If nothing else is left to do, the job's success is fixed as by a `finally` (G2). Otherwise a
/// cancel could compensate the function after its lock has been released.
void apply_deferral(JobState& job, const DeferredStarted& entry) {
  Deferrals& deferrals = job.deferred.ensure()[entry.step];
  if (deferrals.waiting.empty()) {
    throw UnreadableRecord("a journal entry starts a step that was not deferred");
  }
  deferrals.waiting.pop_back();
  deferrals.last_started = entry.number;
  deferrals.next_number = entry.number + 1;
  if (job.backward || job.ending || job.progress.open != 0) return;
  job.ending = Ending{.past_pivot = job.past_pivot};
  job.past_pivot = true;
  job.cancel_wanted.reset();
}

}  // namespace stepd::engine
