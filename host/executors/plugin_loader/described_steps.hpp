#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/catalogue.hpp"

/// Step types that step servers describe while the daemon runs (J10). The `remote` plugin has two
/// step types for them, which the catalogue omits: one fetches a server's description, and one runs
/// the calls of every described type. A changed description therefore needs no new build or
/// process, and interrupts no call.
namespace stepd::plugin {

inline constexpr std::string_view remote_plugin_id = "remote";
inline constexpr std::string_view describe_server_type = "remote.server.describe";
inline constexpr std::string_view call_server_type = "remote.server.call";

/// With this code, a `retry` of the `remote` plugin says that none of the step's code has run.
inline constexpr std::string_view step_unavailable_code = "step_unavailable";

/// What one step server offers at present.
struct ServerDescription {
  std::vector<engine::StepType> types{};  // validated; without plugin and module
  std::string problem{};                  // a sentence with its remedy; empty: there is none
  friend bool operator==(const ServerDescription&, const ServerDescription&) = default;
};

}  // namespace stepd::plugin
