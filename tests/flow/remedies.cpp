#include "tests/flow/remedies.hpp"

#include "base/json/json_cursor.hpp"
#include "model/names.hpp"
#include "tests/flow/scripted_steps.hpp"

namespace stepd::flow_tests {

using namespace engine;

namespace {

Verb remedy_for_call(Ledger& ledger, const std::string& name, ParkReason reason) {
  if (reason == ParkReason::compensation_ended) {
    ledger.leave(name);
    return {.kind = Verb::Kind::skip};
  }
  if (reason == ParkReason::past_pivot) {
    ledger.note("retry:" + name);
    return {.kind = Verb::Kind::retry};
  }
  ledger.note("resolve:" + name);
  return {.kind = Verb::Kind::resolve,
          .output = text::JsonText(text::in_quotes(name)),
          .truth = ledger.stands(name) ? Verb::Truth::done : Verb::Truth::none};
}

Verb remedy_for_flow(Ledger& ledger, const std::string& id, const Parked& parked) {
  if (parked.reason == ParkReason::compensation_ended) {
    throw Breach("F7: the compensation of " + id + " is parked: " + parked.error.message);
  }
  Verb verb{.kind = Verb::Kind::resolve, .output = text::JsonText(R"("given")")};
  if (parked.error.code == "abandoned") {
    verb = {.kind = Verb::Kind::retry};
  } else if (parked.reason == ParkReason::past_pivot) {
    verb.kind = Verb::Kind::skip;
    ledger.allow_several_winners();
  } else if (parked.reason == ParkReason::effect_in_doubt) {
    verb.truth = Verb::Truth::none;
  }
  ledger.note(std::string(name_of(verb.kind)) + ":" + id);
  return verb;
}

}  // namespace

Verb remedy(Ledger& ledger, const JobState& job, StepIndex step) {
  const StepDefinition& definition = job.definition->steps[step];
  Parked parked = std::get<Parked>(job.steps[step].condition);
  const bool undoes = job.steps[step].phase == Phase::compensate || definition.type == "undo";
  // The other steps of a cleanup are treated as those past a pivot.
  if (parked.reason == ParkReason::compensation_ended && !undoes) {
    parked.reason = ParkReason::past_pivot;
  }
  Verb verb = definition.flow ? remedy_for_flow(ledger, definition.id, parked)
                              : remedy_for_call(ledger, name_in(args_of(job, step)), parked.reason);
  verb.step = definition.id;
  return verb;
}

void note_decision(Ledger& ledger, const std::string& when, const Verb& verb) {
  ledger.allow_several_winners();
  if (!when.starts_with('-')) return;
  if (verb.kind == Verb::Kind::skip) return ledger.leave(when.substr(1));
  ledger.note("by-hand");
  ledger.apply({.name = when.substr(1), .compensates = true});
}

}  // namespace stepd::flow_tests
