#pragma once

#include <string_view>

namespace stepd::engine {

/// With this code, `not_started` says that no process of the plugin can take the call yet (A13).
inline constexpr std::string_view no_process_code = "no_process";

}  // namespace stepd::engine
