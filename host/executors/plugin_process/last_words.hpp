#pragma once

#include <string>

#include "host/executors/plugin_process/shared_page.hpp"

namespace stepd::contained {

/// From here on, a fatal signal or an exit of this process is written down in the page with the
/// call whose code it was; then the process goes on dying as it would have. Once per process; the
/// page outlives it.
void write_last_words_into(LastWords& words);

/// A crash now makes this folder and leaves its core dump there, unless `kernel.core_pattern` names
/// another place. The text must live as long as the process.
void dump_core_into(const std::string& folder);

}  // namespace stepd::contained
