#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/call_question.hpp"

namespace stepd::rehearsal {

/// What a job's call was given, so that it can be repeated without the daemon.
struct RecordedCall {
  engine::CallRequest request{};
  std::vector<engine::StepBlob> records{};
};

/// Returns a JSON object. Time limits, child jobs and the trace are left out.
[[nodiscard]] std::string write_recorded_call(RecordedCall call);

/// Reads that object, possibly of another version: unknown fields are ignored, and missing ones get
/// their defaults. Throws std::exception if a field has the wrong type.
[[nodiscard]] RecordedCall read_recorded_call(std::string_view text);

}  // namespace stepd::rehearsal
