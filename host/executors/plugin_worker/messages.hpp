#pragma once

#include <string>

#include "host/executors/plugin_worker/call.hpp"
#include "host/executors/workers/message.hpp"
#include "model/pending_sends.hpp"

namespace stepd::plugin_worker {

/// Returns the field `steps` of `hello`.
[[nodiscard]] std::string describe(const Steps& steps, const Connectors& connectors);

/// Throws workers::BadMessage.
[[nodiscard]] SharedCall read_call(const workers::Message& message, const Steps& steps);

[[nodiscard]] std::string result_message(const Call& call, engine::Outcome outcome);

/// Returns the field `pending` of a checkpoint, or an empty text.
[[nodiscard]] std::string pending_list(const engine::PendingSends& sends);

}  // namespace stepd::plugin_worker
