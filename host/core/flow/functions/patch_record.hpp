#pragma once

#include "host/core/flow/checkpoint.hpp"
#include "host/core/flow/functions/turn_answer.hpp"

/// Keeps a job from mixing the two branches of a patch (H3).
///
/// Code that no longer asks for a patch has either kept its new branch or been reverted. A replay
/// shows the difference, except in deferred steps and in the arguments of operations with an `id`.
/// The SDK therefore reports a checksum of those.
namespace stepd::flow {

/// Compares an answer's report with that of the last recorded turn. Throws TurnRefused.
void require_same_branch(const FlowCall& call, const PatchReport& last, const PatchReport& report);

}  // namespace stepd::flow
