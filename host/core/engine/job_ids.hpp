#pragma once

#include <chrono>
#include <cstdint>

#include "model/id.hpp"

namespace stepd::engine {

/// Returns the id of a new job. A host begins each millisecond at an ordinal that it takes from its
/// random token, so two stores that start jobs at the same instant do not share `job.files` (J19).
[[nodiscard]] inline JobId next_job_id(JobIdSource& ids, TimePoint now, std::uint32_t token) {
  const std::int64_t first_ordinal = token >> 12U;  // This leaves half of the ordinals free.
  const TimePoint millisecond = std::chrono::floor<std::chrono::milliseconds>(now);
  ids.pass({first_id_from(millisecond).value + first_ordinal - 1});
  return ids.next(now);
}

}  // namespace stepd::engine
