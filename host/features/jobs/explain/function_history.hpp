#pragma once

#include "host/core/flow/functions/function_record.hpp"

namespace stepd::http {

/// Returns a turn that replays the recorded history of a function, and has no new results. Throws
/// what the reader throws, and UnreadableRecord.
[[nodiscard]] text::JsonText exported_turn(storage::Reader& reader,
                                           const engine::JobDefinition& job,
                                           storage::StepOfJob step,
                                           const flow::FunctionState& state);

}  // namespace stepd::http
