#include "host/executors/plugin_process/crash/stack_capture.hpp"

#include <dlfcn.h>
#include <execinfo.h>
#include <link.h>

#include <algorithm>
#include <cstring>
#include <span>
#include <string_view>

namespace stepd::contained {
namespace {

// NOLINTBEGIN(performance-no-int-to-ptr)
#if defined(__x86_64__)
char* instruction_in(const mcontext_t& registers) {
  return reinterpret_cast<char*>(registers.gregs[REG_RIP]);
}

void return_to_call(mcontext_t& registers) {
  registers.gregs[REG_RIP] = *reinterpret_cast<const greg_t*>(registers.gregs[REG_RSP]) - 1;
  registers.gregs[REG_RSP] += greg_t{sizeof(greg_t)};
}
#else
char* instruction_in(const mcontext_t& registers) { return reinterpret_cast<char*>(registers.pc); }

void return_to_call(mcontext_t& registers) { registers.pc = registers.regs[30] - 4; }
#endif
// NOLINTEND(performance-no-int-to-ptr)

/// Returns `binaries_max` for stepd's own program, and if the table is full.
std::uint32_t binary_index(LastWords& words, std::string_view path) {
  if (path.empty() || path.size() >= LastWords::path_bytes) return LastWords::binaries_max;
  for (std::uint32_t index = 0; index < LastWords::binaries_max; ++index) {
    auto& known = words.binaries[index];
    if (known.front() == '\0') path.copy(known.data(), path.size());
    if (path == std::string_view(known.data(), ::strnlen(known.data(), known.size()))) return index;
  }
  return LastWords::binaries_max;
}

void record_frame(LastWords& words, const char* address) {
  if (words.frames >= LastWords::frames_max) return;
  const CodeAddress code = locate(address);
  words.frame[words.frames++] = {code.offset, binary_index(words, code.binary)};
}

/// Records the frames outside of `innermost`, or all if that is not on the stack.
void record_callers(LastWords& words, void* innermost) {
  std::array<void*, LastWords::frames_max> buffer{};
  const int count = ::backtrace(buffer.data(), static_cast<int>(buffer.size()));
  std::span<void*> callers(buffer.data(), static_cast<std::size_t>(count));
  const auto known = std::ranges::find(callers, innermost);
  if (known != callers.end()) callers = {known + 1, callers.end()};
  // A return address may belong to the line after the call.
  for (const void* caller : callers) {
    if (caller != nullptr) record_frame(words, static_cast<const char*>(caller) - 1);
  }
}

}  // namespace

CodeAddress locate(const char* address) {
  const auto absolute = reinterpret_cast<std::uintptr_t>(address);
  Dl_info unused{};
  void* found = nullptr;
  if (::dladdr1(address, &unused, &found, RTLD_DL_LINKMAP) == 0 || found == nullptr) {
    return {.offset = absolute};
  }
  const auto& binary = *static_cast<const link_map*>(found);
  return {binary.l_name, absolute - binary.l_addr};
}

void capture_stack(LastWords& words) { record_callers(words, nullptr); }

void capture_stack(LastWords& words, const siginfo_t& signal, ucontext_t& context) {
  mcontext_t& registers = context.uc_mcontext;
  const mcontext_t original = registers;
  // After a call through a bad pointer, the unwinder can only start from the caller.
  const bool is_fault = signal.si_signo == SIGSEGV && signal.si_code > 0;
  if (is_fault && signal.si_addr == instruction_in(registers)) return_to_call(registers);
  // This frame is recorded even if the unwinder then crashes on an overwritten stack.
  record_frame(words, instruction_in(registers));
  record_callers(words, instruction_in(registers));
  registers = original;
}

}  // namespace stepd::contained
