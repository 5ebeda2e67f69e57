#pragma once

#include <string>

#include "host/core/rules/job_state.hpp"
#include "storage/store.hpp"

namespace stepd::http {

/// Labels the first operations that the job's functions wait for, as in "event add; sleep 7d". The
/// text is empty if there are none. It reads at most three jobs, so a list can afford it (R16).
[[nodiscard]] std::string awaited_operations(storage::Reader& reader, const engine::JobState& job);

}  // namespace stepd::http
