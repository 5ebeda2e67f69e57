#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "host/core/rules/job_state.hpp"
#include "storage/store.hpp"

namespace stepd::flow {

/// What a job that has rolled back has not cleaned up, also in the bodies that it ran (F6, F7).
struct Residue {
  bool has_left = false;     // a compensation was skipped
  bool is_in_doubt = false;  // a step without compensation may have taken effect
};

/// A job that has been removed counts as having both. Throws UnreadableRecord.
[[nodiscard]] Residue residue_of(storage::Reader& reader, engine::JobId job);

/// The iteration whose failure has ended a loop. It is among the children that have settled since
/// the loop's last checkpoint. Throws UnreadableRecord.
[[nodiscard]] std::optional<std::uint32_t> failed_iteration(storage::Reader& reader,
                                                            const engine::JobState& job,
                                                            engine::StepIndex step);

/// The type of the innermost step whose error has made the job roll back (B2). It is empty if no
/// call has failed, as with a `fail` body. Throws UnreadableRecord.
[[nodiscard]] std::string failed_type_in(storage::Reader& reader, engine::JobId job);

}  // namespace stepd::flow
