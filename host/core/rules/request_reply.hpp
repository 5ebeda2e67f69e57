#pragma once

#include "base/json/json_text.hpp"
#include "host/core/rules/job_state.hpp"

namespace stepd::engine {

/// Returns `{"value": …}` or `{"error": {"code": …, "message": …}}` for a settled request (I10).
[[nodiscard]] text::JsonText reply_of_request(const JobState& job);

}  // namespace stepd::engine
