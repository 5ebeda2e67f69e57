#pragma once

#include <string_view>
#include <typeinfo>

#include "host/executors/plugin_process/crash/stack_trace.hpp"

/// Finds where an exception that escaped from a step was thrown. Its stack is gone by the time it
/// is caught, so `stepd-plugin` records each thread's latest `throw`.
namespace stepd::contained {

void note_throw(const std::type_info& type) noexcept;

/// Returns the stack of this thread's latest `throw` if the error message names its type. It
/// forgets the `throw` in any case.
[[nodiscard]] StackTrace take_throw_site(std::string_view message);

}  // namespace stepd::contained
