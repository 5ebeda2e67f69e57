#pragma once

#include <string>

#include "host/core/rules/job_state.hpp"
#include "model/verb.hpp"
#include "tests/flow/ledger.hpp"

namespace stepd::flow_tests {

/// Returns what the operator of `run_job` asks of a parked step, and notes it in the ledger.
[[nodiscard]] engine::Verb remedy(Ledger& ledger, const engine::JobState& job,
                                  engine::StepIndex step);

/// Notes what an accepted skip or resolve means for the effects. `when` is that of its Moment.
void note_decision(Ledger& ledger, const std::string& when, const engine::Verb& verb);

}  // namespace stepd::flow_tests
