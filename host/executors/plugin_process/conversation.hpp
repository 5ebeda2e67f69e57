#pragma once

#include <cstdint>
#include <span>
#include <stop_token>
#include <string>
#include <variant>

#include "host/core/call/step_call.hpp"
#include "host/executors/plugin_process/live_process.hpp"

namespace stepd::contained {

/// Sends calls to the process, which runs them one after the other; once a seat. False: it does not
/// take them. Trouble of the host's own on the way kills the process, here and below.
[[nodiscard]] bool send_calls(LiveProcess::Seat& seat, engine::TimePoint now,
                              std::span<const engine::CallRequest* const> requests);

/// No outcome has come: the process has ended, is being killed, or has refused the seat's line.
struct Unheard {
  bool has_begun = false;  // with the call
  std::string printed;     // by the call, at last
};

/// Hears the call whose turn it is to its end and answers what it asks meanwhile, on the calling
/// thread.
[[nodiscard]] std::variant<engine::Outcome, Unheard> hear_call(LiveProcess::Seat& seat,
                                                               const engine::CallRequest& request,
                                                               plugin::CallPorts& ports,
                                                               std::stop_token stop,
                                                               const engine::Limits& limits);

/// Both, of one call.
[[nodiscard]] std::variant<engine::Outcome, Unheard> converse(LiveProcess::Seat& seat,
                                                              const engine::CallRequest& request,
                                                              plugin::CallPorts& ports,
                                                              std::stop_token stop,
                                                              const engine::Limits& limits);

}  // namespace stepd::contained
