#include "host/core/flow/flow_step.hpp"

#include <utility>

#include "host/core/flow/functions/cancellation.hpp"
#include "host/core/flow/functions/timeouts.hpp"
#include "host/core/flow/result_order.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/flow/unseen_events.hpp"
#include "host/core/rules/abandoned_race.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/damage.hpp"

namespace stepd::flow {
namespace {

bool only_returns_events(const FlowCall& call) {
  if (!call.step().flow || call.branch().racers.empty()) return false;
  if (call.step().snapshot && call.step().snapshot->kind == engine::StepKind::saga) return false;
  // The race may have gained a compensation since it was accepted (C9).
  const auto loaded = call.reader.find(call.request.id.job);
  return loaded && engine::is_recalled_race(engine::fold(*loaded).steps[call.request.step_index]);
}

}  // namespace

engine::Outcome run_phase(const FlowCall& call) try {
  if (call.step().compensation) return compensate_by_body(call);
  if (call.request.phase != engine::Phase::compensate) {
    if (call.step().flow) return within_timeout(call, execute_flow(call));
    return call.request.cancels_function ? cancel_function(call) : check_overtime(call);
  }
  engine::Outcome outcome = only_returns_events(call) ? engine::Outcome{} : compensate_flow(call);
  UnseenEvents unseen(call.reader);
  const bool takes_results =
      !call.step().flow || (!call.branch().racers.empty() && engine::contains_wait(call.step()));
  if (takes_results && !outcome.wait) unseen.add_untaken(call);
  if (!outcome.wait && !call.request.executed_in) {
    // A body that the rollback has stopped passes on its flag (H17).
    std::string fact =
        hidden_effect_after(call, load_state<Progress>(call).value_or(Progress{}).seen);
    if (!fact.empty()) outcome.flow.ensure().hidden_effect = std::move(fact);
  }
  return unseen.returned_with(std::move(outcome));
} catch (const engine::FailedAssertion& failed) {
  return outcome_of_assertion(failed);
} catch (const engine::DamagedRecord& damage) {
  return engine::outcome_of_damage(damage, call.request.phase);
}

engine::Outcome unreadable_records(const std::exception& error) {
  return {.kind = engine::OutcomeKind::retry,
          .error = {"host_trouble",
                    std::string("the step's records could not be read: ") + error.what()}};
}

engine::Outcome outcome_of_assertion(const engine::FailedAssertion& failed) {
  return {.kind = engine::OutcomeKind::bad_answer,
          .error = {.code = "host_trouble",
                    .message = std::string(failed.what()) + "; please report this bug in stepd"}};
}

engine::Outcome run_flow(const FlowCall& call) {
  try {
    return run_phase(call);
  } catch (const std::exception& error) {
    return unreadable_records(error);
  }
}

}  // namespace stepd::flow
