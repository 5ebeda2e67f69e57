#pragma once

#include <algorithm>
#include <optional>

#include "model/stored_definition.hpp"

/// A schedule's due time is the first instant from some time on, its origin. Any host can repeat
/// that computation, and so notice other zone rules (K3). After an edit, a resume or a missed
/// instant, `unbroken_since` holds the origin, and lies after `last_at` until the next firing.
namespace stepd::schedule {

/// Returns nothing if the origin is unknown, as after an edit by release 1.0.
[[nodiscard]] inline std::optional<engine::TimePoint> due_origin(
    const engine::ScheduleProgress& progress) {
  if (!progress.unbroken_since || !progress.last_at) return progress.unbroken_since;
  return std::max(*progress.unbroken_since, *progress.last_at + engine::Duration(1));
}

/// Ends the unbroken run of firings, and records that the due time is the first instant after `at`.
inline void restart_after(engine::ScheduleProgress& progress, engine::TimePoint at) {
  progress.unbroken_since = std::max(at, progress.last_at.value_or(at)) + engine::Duration(1);
}

}  // namespace stepd::schedule
