#pragma once

#include <optional>
#include <span>

#include "host/core/rules/job_machine.hpp"

/// How a cancel, a pause and a skip reach the bodies of a job (B1). A step with bodies has marks,
/// which follow from its job's state and are stored with its wait. A body is given the marks of all
/// steps above it, and records what it does about them in its own journal.
namespace stepd::engine {

/// All marks are clear for a step without bodies.
[[nodiscard]] BodyMarks marks_of(const JobState& job, StepIndex step);

/// What the marks above a body demand next; apply it and ask again until it is empty.
[[nodiscard]] Entries obey(const JobState& job, std::span<const Ancestor> ancestors,
                           const Rulebook& rules);

/// The answer to a verb that only a job above this body can carry out.
[[nodiscard]] std::optional<Refused> refusal_by_ancestors(const JobState& job,
                                                          std::span<const Ancestor> ancestors,
                                                          const Verb& verb);

[[nodiscard]] inline bool is_paused_from_above(const JobState& job) {
  return job.paused && !job.has_own_pause && job.definition->enclosure;
}

/// The step is parked or in a backoff, so a retry of a job above it reaches it.
[[nodiscard]] bool is_stuck(const StepState& step);

/// The step is suspended until one of its bodies settles.
[[nodiscard]] bool waits_for_bodies(const JobState& job, StepIndex step);

/// A step before this one was skipped or resolved, and its bodies have not settled yet.
[[nodiscard]] bool awaits_skipped_bodies(const JobState& job, StepIndex step);

}  // namespace stepd::engine
