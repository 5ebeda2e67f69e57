#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

namespace stepd::contained {

/// One function on the stack of a crashed thread. The process records the binary and the address,
/// and a symbolizer adds the rest. Inlined functions share the address of their caller.
struct StackFrame {
  std::string binary{};       // It is empty for stepd's own program, and for an unknown one.
  std::uint64_t address = 0;  // It lies within the instruction, and is relative to the binary.
  std::string function{};
  std::string source{};  // "/src/bank.cpp:12"
  std::string build_id{};
  bool is_plugin = false;
  friend auto operator<=>(const StackFrame&, const StackFrame&) = default;
};

/// The innermost frame comes first.
using StackTrace = std::vector<StackFrame>;

/// Returns whether the frame belongs to stepd, a sanitizer, or the C or C++ runtime.
[[nodiscard]] bool is_of_runtime(const StackFrame& frame);
[[nodiscard]] bool is_of_sanitizer(const StackFrame& frame);

/// Returns lines such as "post(int) at /src/bank.cpp:12". It folds recursion, and leaves out the
/// frames by which stepd and the SDK called the step.
[[nodiscard]] std::vector<std::string> trace_lines(StackTrace trace);

/// Returns the line of the innermost frame that the plugin's author wrote, or an empty text.
[[nodiscard]] std::string crash_site(const StackTrace& trace);

}  // namespace stepd::contained
