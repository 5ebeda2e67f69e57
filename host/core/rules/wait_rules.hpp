#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <vector>

#include "host/core/rules/job_machine.hpp"

/// A wait counts from when its event arrived or its time came, however late the host gets to it
/// (E13, E14). The waits are the steps of the types wait.event, wait.sleep and wait.until, and
/// the multi-waits.
namespace stepd::engine {

/// When something happened. Events of one instant go by their numbers, and before its timers.
struct Occurrence {
  TimePoint at{};
  std::uint64_t event = std::numeric_limits<std::uint64_t>::max();
  friend auto operator<=>(const Occurrence&, const Occurrence&) = default;
};
/// The wait has not looked for its event or time yet, which may lie in the past.
inline constexpr Occurrence possibly_past{.at = TimePoint::min()};
inline constexpr Occurrence not_occurred{.at = TimePoint::max()};

[[nodiscard]] bool is_wait(const StepDefinition& step);
/// The step is a wait.event or a multi-wait.
[[nodiscard]] bool is_event_wait(const StepDefinition& step);
/// The step is a wait, or one of its bodies has one.
[[nodiscard]] bool contains_wait(const StepDefinition& step);
[[nodiscard]] bool contains_wait(const JobDefinition& job);
/// The step and its bodies call nothing but waits, and have no `until`.
[[nodiscard]] bool only_waits(const StepDefinition& step);
/// The job has a wait or a function at some depth. A type that is not known yet may be a function.
[[nodiscard]] bool may_wait(const JobDefinition& job);
/// The step only waits, or has no `until` and a body that may wait.
[[nodiscard]] bool may_end_by_wait(const StepDefinition& step);
/// The step may outlast its job's timeout. This body has work, which must stop on
/// time even if no slot is free to decide the step, so it gets that timeout too (E14).
[[nodiscard]] bool inherits_timeout(const JobState& job, StepIndex step, const JobDefinition& body);

/// Returns when the wait has ended, or the earliest time at which it can end as far as its journal
/// knows. Absent: something else has ended the step, such as an operator.
[[nodiscard]] std::optional<Occurrence> end_of_wait(const JobState& job, StepIndex step);

/// Returns the event of the step's last wait, or all those of a multi-wait.
[[nodiscard]] std::vector<const TakenEvent*> held_events(const JobState& job, StepIndex step);
/// Returns the events that a wait.event or a multi-wait has succeeded with.
[[nodiscard]] std::vector<const TakenEvent*> events_of(const JobState& job, StepIndex step);
/// Returns the first of those.
[[nodiscard]] std::optional<EventNumber> event_of(const JobState& job, StepIndex step);

/// The body's timeout has passed, but its remaining waits may have ended in time (E14).
[[nodiscard]] bool is_in_overtime(const JobState& job);
/// The timeout of such a body has to be looked at again.
[[nodiscard]] bool is_overtime_due(const JobState& job);
/// Returns the entries with which a body goes on although its timeout has passed. Absent: it times
/// out.
[[nodiscard]] std::optional<Entries> grant_overtime(const JobState& job, const Rulebook& rules);
/// Returns `StepState::overtime` after this move.
[[nodiscard]] Overtime overtime_after(const JobState& job, const StepMoved& entry);
/// A body's timeout lets a function's turn finish, so a turn without its `own` timeout gets one.
[[nodiscard]] Duration timeout_of_turn(const JobState& job, Duration own);

}  // namespace stepd::engine
