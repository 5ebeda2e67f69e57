#pragma once

#include <cstdint>
#include <optional>

#include "host/core/rules/job_machine.hpp"

/// A workflow function's deferred steps are in its job's journal, and the engine starts them as
/// bodies once the function's step has ended. So they need no further call of the step, and also
/// follow a skip or a resolve (H11).
namespace stepd::engine {

/// The step has deferred steps that have not started.
[[nodiscard]] bool has_deferred(const JobState& job, StepIndex step);

/// Returns the number of the deferred step that has started last, if any has.
[[nodiscard]] std::optional<std::uint32_t> last_deferred(const JobState& job, StepIndex step);

/// Adds those of a turn's deferred steps that no earlier turn has recorded. It follows the turn's
/// `ChildrenSpawned`, if there is one.
void record_deferred(Entries& entries, const JobState& job, StepIndex step, const Outcome& outcome);

/// Returns the entries that start the next deferred step, of which `DeferredStarted` is the first,
/// or none.
[[nodiscard]] Entries start_deferred(const JobState& job);
/// Returns the body for those entries. They must not be applied yet.
[[nodiscard]] Spawn next_deferred(const JobState& job, StepIndex step);

/// These are parts of `apply`.
void apply_deferral(JobState& job, const StepDeferred& entry);
void apply_deferral(JobState& job, const DeferredStarted& entry);

}  // namespace stepd::engine
