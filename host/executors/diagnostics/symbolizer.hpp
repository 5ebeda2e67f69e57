#pragma once

#include <functional>
#include <span>
#include <string_view>

#include "host/executors/plugin_process/crash/stack_trace.hpp"

namespace stepd::diagnostics {

/// Returns a function that resolves a trace in a child process, and remembers recent results. If
/// the child fails or takes over 10 seconds, the trace stays as it is. Any thread may call it.
[[nodiscard]] std::function<contained::StackTrace(const contained::StackTrace&)> make_symbolizer();

/// The child is this program, which must pass the arguments after this flag to `symbolizer_main`.
inline constexpr std::string_view symbolizer_flag = "--symbolize";

/// Takes pairs of a binary and an address, and prints their frames. It returns the exit code.
[[nodiscard]] int symbolizer_main(std::span<char* const> arguments);

}  // namespace stepd::diagnostics
