#pragma once

#include <variant>

#include "host/executors/plugin_process/line_messages.hpp"

namespace stepd::contained {

/// What a process says that its plugin says, checked as if the plugin itself had said it here: the
/// process has run the plugin's code, and may say anything. Its steps have no callbacks. A step
/// type that the check would change is refused.
[[nodiscard]] std::variant<plugin::PluginDescription, plugin::BadDescription> checked_again(
    const Described& described);

}  // namespace stepd::contained
