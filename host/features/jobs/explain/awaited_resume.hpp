#pragma once

#include <optional>

#include "host/core/rules/why.hpp"
#include "storage/store.hpp"

namespace stepd::http {

/// Returns a reason if the job has ended and its instance still awaits the job's resume (I17).
[[nodiscard]] std::optional<engine::Reason> awaited_resume(storage::Reader& reader,
                                                           const engine::JobState& job);

}  // namespace stepd::http
