#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "host/core/engine/clock_leaps.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/job_machine.hpp"

namespace stepd::engine {

/// What the engine was last told of its host: the settings, the step types and the time. Only
/// `Engine::State` changes it, and the features read it.
struct HostContext {
  [[nodiscard]] bool is_shared() const { return settings.host_number.has_value(); }
  [[nodiscard]] Rulebook rulebook() const {
    return {.now = now.wall,
            .catalogue = *catalogue,
            .defaults = settings.defaults,
            .attention_after = settings.attention_after,
            .crashes_max = settings.crashes_max,
            .args_bytes_max = settings.limits.args_bytes_max,
            .simulates_waits = settings.simulates_waits,
            .label_turns = &label_turns};
  }
  /// Goes by the wall clock as it is now. The job must have a deadline.
  [[nodiscard]] TimePoint end_of_deadline(const JobState& job) const {
    // NOLINTNEXTLINE(bugprone-unchecked-optional-access)
    return leaps.end_of(with_delay(job, {*deadline_of(job), *job.definition->deadline}));
  }

  EngineSettings settings;
  std::shared_ptr<const Catalogue> catalogue{};  // The readers of step types share it.
  Now now{};
  std::optional<SteadyPoint> started_at{};
  ClockLeaps leaps{};
  std::deque<Duration> moves{};  // The waits in the store do not heed these leaps yet.
  bool ending = false;
  bool draining = false;
  Epoch fencing_token = settings.epoch;
  mutable LabelTurns label_turns{};  // See `Rulebook`.
};

}  // namespace stepd::engine
