#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <stop_token>

#include "host/core/call/calls_ahead.hpp"
#include "host/core/call/step_call.hpp"
#include "host/core/engine/engine.hpp"

namespace stepd::runtime {

/// Runs the code behind a step on the thread that asks. Any thread, several at once.
class StepCaller {
 public:
  virtual ~StepCaller() = default;
  /// Returns once none of the call's code runs any more. Throws nothing.
  [[nodiscard]] virtual engine::Outcome run(const engine::CallRequest& request,
                                            plugin::CallPorts& ports, std::stop_token stop) = 0;
  /// How the first calls of a list are run: sent ahead, or, where there is nothing to go on with,
  /// one by one.
  struct Share {
    std::size_t count = 0;
    std::unique_ptr<plugin::CallsAhead> ahead{};
  };
  /// Sends calls that take next to no time to the process of their module, if they have one. The
  /// list is not empty, and `now` is the host's clock.
  [[nodiscard]] virtual Share send_ahead(std::span<const engine::CallRequest* const> calls,
                                         engine::TimePoint now) {
    static_cast<void>(now);
    return {.count = calls.size()};
  }
  /// The code runs in this process, and may bring it down.
  [[nodiscard]] virtual bool runs_here(const engine::CallRequest&) const { return true; }
  /// The call has come back, and had been asked to stop because it lasted or was silent too long.
  virtual void timed_out(const engine::CallRequest&) {}
};

}  // namespace stepd::runtime
