#pragma once

#include <cstddef>
#include <optional>
#include <stop_token>

#include "host/core/call/step_call.hpp"

namespace stepd::plugin {

/// Calls that a process has been given before their turn, to run them one after the other.
class CallsAhead {
 public:
  virtual ~CallsAhead() = default;

  /// As ContainedModule::run, of the first call that has not had its turn; the request is that
  /// call's. How long it ran is as the process says. Nothing: the process has ended before it began
  /// with it, so that it can be run as any other.
  [[nodiscard]] virtual std::optional<engine::Outcome> next(const engine::CallRequest& request,
                                                            CallPorts& ports,
                                                            std::stop_token stop) = 0;
  /// Any thread, while a call has its turn. Returns how many of the last calls the process has not
  /// begun with and never will; more than there are left: none of them.
  [[nodiscard]] virtual std::size_t take_back() = 0;
};

}  // namespace stepd::plugin
