#pragma once

#include <optional>

#include "host/core/rules/job_machine.hpp"
#include "model/admission.hpp"
#include "model/permit.hpp"

/// The rules of delays, queues and limits that depend on one job alone (K1, Q1, Q5, Q6).
namespace stepd::engine {

/// The job's first gate, or the one after `passed`.
[[nodiscard]] std::optional<Gate> next_gate(const JobDefinition& job, std::optional<Gate> passed);

/// When the job may start, while it waits for that. Absent while it is prepared.
[[nodiscard]] std::optional<Due> start_of(const JobState& job);

/// The start time that a job shows, also after it has started. That of a delay is known once the
/// job is no longer prepared.
[[nodiscard]] std::optional<TimePoint> start_time_of(const JobState& job);

/// The job's deadline as one span with its delay, so that a leap of the clock during the delay
/// moves it too (T1).
[[nodiscard]] Due with_delay(const JobState& job, Due deadline);

/// A ready step that only the job's gate keeps from running.
[[nodiscard]] std::optional<StepIndex> step_at_gate(const JobState& job);

/// The queue's permit that the job holds or shares, for its children.
[[nodiscard]] std::optional<HeldQueue> queue_held_by(const JobState& job);

/// Says whether the job does nothing until a retry, or until an operator acts (Q19).
[[nodiscard]] bool waits_for_retry(const JobState& job);

/// Names the schedule that starts no other job while this one, or one above it, is unsettled.
[[nodiscard]] std::optional<std::string> schedule_held_by(const JobDefinition& job);

/// Cancels a firing whose schedule was paused or deleted during its jitter (K6).
[[nodiscard]] Decision withdrawn_firing(const JobState& job);

/// Returns the id that tells a queue how old the job's work is (Q16).
[[nodiscard]] JobId place_of(const JobState& job);
/// Returns the place of a job that counts from this time, which is not before its acceptance.
[[nodiscard]] JobId place_from(const JobState& job, TimePoint time);

/// What a rerun or an undo of the job waits for: its permits, but no time.
[[nodiscard]] Rare<Admission> admission_of_derived(const JobDefinition& origin);

/// Gives up the job's first step, because it cannot ask for its queue's permit.
[[nodiscard]] Entries refuse_at_gate(const JobState& job, StepIndex step, Error error);

[[nodiscard]] CallHealth health_of(OutcomeKind outcome);

}  // namespace stepd::engine
