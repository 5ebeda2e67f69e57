#pragma once

#include <string>

#include "host/model/verb.hpp"
#include "host/rules/job_state.hpp"
#include "tests/flow/ledger.hpp"

/// What the operator of `run_job` asks of a parked step. Both note it in the ledger.
namespace stepd::flow_tests {

[[nodiscard]] engine::Verb remedy(Ledger& ledger, const std::string& name,
                                  engine::ParkReason reason);
[[nodiscard]] engine::Verb remedy_for_flow(Ledger& ledger, const std::string& id,
                                           const engine::Parked& parked);

}  // namespace stepd::flow_tests
