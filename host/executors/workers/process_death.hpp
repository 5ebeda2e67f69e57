#pragma once

#include <optional>
#include <string>

#include "host/core/runtime/call_secrets.hpp"
#include "host/executors/workers/message.hpp"
#include "model/outcome.hpp"
#include "model/step_state.hpp"

namespace stepd::workers {

/// How a call has ended together with its process (U10). It contains no secrets.
struct ProcessDeath {
  engine::Outcome outcome{};
  std::string output{};        // These are the last lines of the process's stderr.
  bool is_own_output = false;  // No other call was in the process, so the job may show them.
};

/// What the host knows of the call.
struct DyingCall {
  bool is_isolated = false;
  std::optional<engine::StopCause> stop_cause{};
};

/// Returns nothing for an ordinary or invalid result, which is for `outcome_of`.
[[nodiscard]] std::optional<ProcessDeath> read_death(const Message& result, const DyingCall& call,
                                                     runtime::CallSecrets& secrets);

}  // namespace stepd::workers
