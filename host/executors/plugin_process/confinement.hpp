#pragma once

#include <optional>
#include <string>

#include "host/core/call/fence.hpp"

/// How the kernel keeps a process behind its fence: Landlock holds back writing, a filter of system
/// calls the opening of sockets.
namespace stepd::contained {

/// Why a process cannot be kept behind its fence, to be read after the plugin's file, and the cure.
struct FenceFault {
  std::string fact;
  std::string cure;
};

/// The Landlock that this kernel has; 0: none.
[[nodiscard]] int landlock_version();

/// Any thread: what would go wrong with step_behind.
[[nodiscard]] std::optional<FenceFault> fault_of(const plugin::Fence& fence, int landlock);

/// From here on the calling thread, and all that it starts, are behind the fence: call it before
/// there are others, in a process that can gain no privileges. With a fault it may stand in part:
/// nothing of the plugin may run then.
[[nodiscard]] std::optional<FenceFault> step_behind(const plugin::Fence& fence, int landlock);

}  // namespace stepd::contained
