#pragma once

#include <string>
#include <string_view>

#include "host/plugin/described_steps.hpp"

namespace stepd::daemon {

/// Reads a step server's answer to `describe` (docs/reference/remote-protocol.md), which is JSON.
/// A type that is invalid, or does not begin with the server's name, is omitted and reported in
/// `problem`.
[[nodiscard]] plugin::ServerDescription read_description(const std::string& server,
                                                         std::string_view answer);

}  // namespace stepd::daemon
