#include "host/executors/plugin_process/crash/throw_site.hpp"

#include <execinfo.h>

#include <array>
#include <boost/core/demangle.hpp>
#include <span>
#include <string_view>
#include <utility>

#include "host/core/call/current_call.hpp"
#include "host/executors/plugin_process/crash/stack_capture.hpp"

namespace stepd::contained {
namespace {

struct LatestThrow {
  const std::type_info* type = nullptr;
  std::size_t depth = 0;
  std::array<void*, 48> callers{};
};

constinit thread_local LatestThrow latest_throw;

}  // namespace

void note_throw(const std::type_info& type) noexcept {
  // The SDK's own exceptions are a step's answers, which need no trace.
  if (plugin::current_call() == nullptr || std::string_view(type.name()).starts_with("N5stepd")) {
    return;
  }
  auto& callers = latest_throw.callers;
  latest_throw.type = &type;
  latest_throw.depth =
      static_cast<std::size_t>(::backtrace(callers.data(), static_cast<int>(callers.size())));
}

StackTrace take_throw_site(std::string_view message) {
  const std::type_info* const type = std::exchange(latest_throw.type, nullptr);
  if (type == nullptr) return {};
  if (!message.starts_with(boost::core::demangle(type->name()) + ":")) return {};
  StackTrace trace;
  for (const void* caller : std::span(latest_throw.callers).first(latest_throw.depth)) {
    // A return address may belong to the line after the call.
    const CodeAddress code = locate(static_cast<const char*>(caller) - 1);
    trace.push_back({.binary = std::string(code.binary), .address = code.offset});
  }
  return trace;
}

}  // namespace stepd::contained
