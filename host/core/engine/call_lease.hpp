#pragma once

#include <algorithm>

#include "host/core/engine/engine.hpp"
#include "host/core/rules/call_timeouts.hpp"
#include "host/core/rules/step_bodies.hpp"

namespace stepd::engine {

/// Returns how long an outage a call of this build may outlast, if `timeout` bounds the call.
[[nodiscard]] inline Duration outage_of_call(const StepDefinition& step, const StepType& build,
                                             Duration timeout, const EngineSettings& settings) {
  const auto bound = [&](Duration span) {
    return span == Duration{} ? settings.worker_outage : std::min(span, settings.worker_outage);
  };
  const bool is_untimed = timeout == Duration{} && build.outage == Duration{};
  return std::min(bound(timeout),
                  step.outage.value_or(bound(is_untimed ? build.untimed_outage : build.outage)));
}

/// Returns for how long after its worker's last answered ping a call may still be running (U15).
/// The worker lets it run through its outage, and needs half of the session's lease to end it. A
/// turn cannot do anything without its host.
[[nodiscard]] inline Duration call_lease(const JobState& job, const CallStarted& call,
                                         const StepType& pool, const EngineSettings& settings) {
  if (is_function(job, call.step)) return settings.worker_lease;
  const Duration timeout = timeouts_of_call(job, call.step, call.raised).timeout;
  const Duration patience =
      outage_of_call(job.definition->steps[call.step], pool, timeout, settings);
  return std::max(patience + settings.worker_lease / 2, settings.worker_lease);
}

/// Returns by how long a call of the host itself may outlast the host's lease (N4). That delays the
/// call's repeat after a burial, so the step must ask for it. The `outage` of a connector is only
/// for its requests that may write.
[[nodiscard]] inline Duration lease_extension(const JobState& job, const CallStarted& call,
                                              const StepType& build,
                                              const EngineSettings& settings) {
  const StepDefinition& step = job.definition->steps[call.step];
  const bool is_request = call.request_timeout != Duration{};
  const bool is_declared = build.outage != Duration{} && (is_request || !build.connector);
  if ((!is_declared && !step.outage) || is_function(job, call.step)) return {};
  const Duration timeout =
      is_request ? call.request_timeout : timeouts_of_call(job, call.step, call.raised).timeout;
  return outage_of_call(step, build, timeout, settings);
}

}  // namespace stepd::engine
