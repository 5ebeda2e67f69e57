#pragma once

#include <string>
#include <string_view>

#include "host/flow/checkpoint.hpp"

/// Keeps a job from mixing the two branches of a patch (H3).
///
/// Code that no longer asks for a patch has either kept its new branch or been reverted. A replay
/// shows the difference, except in deferred steps and in the arguments of operations with an `id`.
/// The SDK therefore reports a checksum of those.
namespace stepd::flow {

/// Returns the JSON to keep for the next turn. `recorded` is what the last turn has kept, and the
/// other two are the answer's fields `missed_patches` and `checksums`. Throws TurnRefused.
[[nodiscard]] std::string next_patch_record(const FlowCall& call, std::string_view recorded,
                                            std::string_view missed, std::string_view checksums);

}  // namespace stepd::flow
