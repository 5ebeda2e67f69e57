#pragma once

#include <boost/json/object.hpp>
#include <chrono>
#include <optional>
#include <stepd/plugin.hpp>
#include <string_view>

namespace remote {

/// The step type by which the daemon asks a server for its description. The daemon has the same
/// names in host/executors/plugin_loader/described_steps.hpp.
inline constexpr std::string_view describe_type = "remote.server.describe";
/// The step type whose code runs the calls of all described types.
inline constexpr std::string_view call_type = "remote.server.call";
/// The code of a `retry` that did not reach the step, and so uses no attempt.
inline constexpr std::string_view unavailable_code = "step_unavailable";

/// What a server is asked (remote-protocol.md), whatever the way there.
struct Question {
  boost::json::object facts;  // who asks for what: all but the members below
  stepd::JsonText arguments;
  std::optional<stepd::JsonText> output;      // of execute, as far as it is known
  std::optional<stepd::JsonText> checkpoint;  // of the last answer that had one
  std::chrono::milliseconds time_left{};
};

/// `timeout` counts where the host sets none.
[[nodiscard]] Question question_of(const stepd::Context& context, const stepd::JsonText& arguments,
                                   const std::optional<stepd::JsonText>& output,
                                   std::chrono::milliseconds timeout);

}  // namespace remote
