#pragma once

#include "host/core/rules/job_state.hpp"
#include "storage/store.hpp"

namespace stepd::flow {

/// What a settled operation has or may have done, with all bodies inside it. An undo of the whole
/// operation is not taken into account.
struct OperationEffects {
  bool has_lasting = false;      // No undo removes this effect. A consumed event counts as one.
  bool has_compensable = false;  // An undo would call a compensation.
};

/// A body that has been removed counts as having both. Throws what the reader throws, and
/// UnreadableRecord.
[[nodiscard]] OperationEffects effects_of(storage::Reader& reader, const engine::JobState& body);

}  // namespace stepd::flow
