#include "host/core/rules/call_timeouts.hpp"

#include <algorithm>

#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"

namespace stepd::engine {
namespace {

Duration longer_timeout(Duration one, Duration other) {
  return one == Duration{} || other == Duration{} ? Duration{} : std::max(one, other);
}

}  // namespace

Rare<CallTimeouts> raised_timeouts(const JobState& job, StepIndex step, const StepType& build) {
  const StepDefinition& definition = job.definition->steps[step];
  const bool compensates = job.steps[step].phase == Phase::compensate;
  const auto& stated = compensates ? definition.compensate_timeout : definition.timeout;
  const CallTimeouts recorded = timeouts_of_call(job, step, {});
  const CallTimeouts offered{
      .timeout = stated.value_or(compensates ? build.compensate_timeout : build.timeout),
      .heartbeat = definition.heartbeat ? recorded.heartbeat : build.heartbeat};
  if (offered == recorded || recorded == CallTimeouts{} || is_run_by_host(job, step)) return {};
  CallTimeouts raised{.timeout = stated.value_or(longer_timeout(recorded.timeout, offered.timeout)),
                      .heartbeat = longer_timeout(recorded.heartbeat, offered.heartbeat)};
  // A step that has changed from a timeout to heartbeats, or back, must not lose both.
  if (raised == CallTimeouts{}) raised = offered;
  if (raised == recorded) return {};
  return raised;
}

CallTimeouts timeouts_of_call(const JobState& job, StepIndex step,
                              const Rare<CallTimeouts>& raised) {
  if (raised) return *raised;
  const StepTypeSnapshot& type = known_snapshot(job, step);
  const bool compensates = job.steps[step].phase == Phase::compensate;
  return {.timeout = compensates ? type.compensate_timeout : type.timeout,
          .heartbeat = type.heartbeat};
}

}  // namespace stepd::engine
