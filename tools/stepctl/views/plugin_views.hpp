#pragma once

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {

/// Describes an entry of the plugin list that takes calls, with its warning.
[[nodiscard]] std::string loaded_build_text(const api::PluginsPlugin& plugin);

/// Returns the entry at this index of a plugin list as the daemon has sent it, for --output json.
[[nodiscard]] std::string plugin_json(const Answer& list, std::size_t index);

[[nodiscard]] ExitCode view_reinstated(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_restarted(const Session& session, const Answered& answered);

}  // namespace stepd::stepctl
