#pragma once

#include <string>
#include <string_view>

#include "model/outcome.hpp"

namespace stepd::engine {

inline constexpr std::string_view output_left_out_code = "output_left_out";
/// A call has succeeded with an output beyond the limit, so its step has parked (A10).
inline constexpr std::string_view output_too_large_code = "output_too_large";

/// A successful step with bodies reports this if its output, or a part of it, is not kept (F4).
[[nodiscard]] inline Error output_left_out() {
  return {.code = std::string(output_left_out_code),
          .message =
              "the outputs of a loop's iterations exceed limits.output_bytes_max together; "
              "read them from its child jobs, or give the loop an output that keeps less"};
}

}  // namespace stepd::engine
