#include "host/core/call/step_call.hpp"

#include <optional>

#include "base/system/thrown_words.hpp"
#include "host/core/call/call_context.hpp"
#include "host/core/call/call_limits.hpp"

namespace stepd::plugin {
namespace {

using engine::OutcomeKind;
using engine::Phase;

StepModule::Callback callback_of(const StepModule& step, Phase phase) {
  switch (phase) {
    case Phase::execute:
      return step.execute;
    case Phase::probe:
      return step.probe;
    case Phase::compensate:
      return step.compensate;
  }
  return nullptr;
}

/// The job was accepted when a build of the plugin offered the phase, and this build does not.
engine::Outcome not_offered(const StepModule& step, Phase phase) {
  return {.kind = OutcomeKind::bad_answer,
          .error = {"phase_not_offered",
                    step.type.name + " of " + step.type.plugin + " offers no " +
                        (phase == Phase::probe ? "probe" : "compensate") +
                        ", and this job was accepted when it did; load a build that offers it, "
                        "then retry the step",
                    {}}};
}

/// The step parks, because a failure would roll its job back (U14).
engine::Outcome needs_daemon(const StepModule& step, const char* feature) {
  return {.kind = OutcomeKind::bad_answer,
          .error = {.code = "unsupported_on_worker",
                    .message = step.type.name + " uses " + feature +
                               ", which `stepd worker` does not support; change the step or move "
                               "its plugin to the daemon, then retry the step"}};
}

/// Runs the plugin's code. An exception that gets through a C++ plugin built like this host is
/// caught; one thrown through frames that cannot be unwound ends the process, which is a crash.
engine::Outcome run_in(CallContext& context, StepModule::Callback callback) {
  const StepModule& step = context.step;
  const CurrentCall here = context.current();
  std::optional<engine::Outcome> thrown;
  stepd_outcome answer = STEPD_RETRY;
  try {
    const CallMark mark(here);
    answer = callback(step.self, context.handle());
  } catch (...) {
    thrown = {.kind = OutcomeKind::retry,
              .error = {"exception", thrown_words(call_limits::message_bytes_max), {}}};
  }
  context.close();
  if (const char* feature = context.missing_feature) return needs_daemon(step, feature);
  return thrown ? *std::move(thrown) : std::move(context.answer).outcome(answer, step.type.name);
}

}  // namespace

engine::Outcome run_call(const StepModule& step, const engine::CallRequest& request,
                         CallPorts& ports, std::stop_token stop, const engine::Limits& limits) {
  const StepModule::Callback callback = callback_of(step, request.phase);
  if (callback == nullptr) return not_offered(step, request.phase);
  CallContext context(step, request, ports, std::move(stop), limits);
  return run_in(context, callback);
}

}  // namespace stepd::plugin
