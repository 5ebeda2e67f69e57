#pragma once

#include <signal.h>
#include <ucontext.h>

#include <cstdint>
#include <string_view>

#include "host/executors/plugin_process/shared_page.hpp"

namespace stepd::contained {

/// An instruction's place. See StackFrame.
struct CodeAddress {
  std::string_view binary{};
  std::uint64_t offset = 0;
};
[[nodiscard]] CodeAddress locate(const char* address);

/// Records the calling thread's stack. It allocates nothing, but may wait for the loader's lock.
void capture_stack(LastWords& words);

/// Does the same in a signal handler, starting at the instruction that the signal interrupted.
void capture_stack(LastWords& words, const siginfo_t& signal, ucontext_t& context);

}  // namespace stepd::contained
