#include "tests/flow/remedies.hpp"

#include "host/model/names.hpp"
#include "host/text/json_cursor.hpp"

namespace stepd::flow_tests {

using namespace engine;

Verb remedy(Ledger& ledger, const std::string& name, ParkReason reason) {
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
  } else if (parked.reason == ParkReason::effect_in_doubt) {
    verb.truth = Verb::Truth::none;
  }
  ledger.note(std::string(name_of(verb.kind)) + ":" + id);
  return verb;
}

}  // namespace stepd::flow_tests
