#pragma once

#include "model/call_request.hpp"

namespace stepd::engine {

/// Returns an hour. It has a source file of its own, which a test's daemon replaces.
[[nodiscard]] Duration call_silence_max();

/// Returns how long the call may give no sign of life before its step asks for attention (A5).
/// The result is zero for a call that a timeout or a heartbeat timeout ends.
[[nodiscard]] inline Duration silence_max_of(const CallRequest& call) {
  const bool is_bounded = call.timeout != Duration{} || call.heartbeat != Duration{};
  return is_bounded ? Duration{} : call_silence_max();
}

}  // namespace stepd::engine
