#pragma once

#include <cstdint>
#include <filesystem>

#include "host/executors/plugin_process/process_floor.hpp"

namespace stepd::diagnostics {

/// What happens after a finding that a process could survive, such as a signed overflow.
enum class OnFinding : std::uint8_t { go_on, crash };

/// Reads which sanitizers a plugin was built with, and finds its compiler's runtime. The result is
/// empty for other plugins, and if this program has a sanitizer's runtime itself.
[[nodiscard]] contained::SanitizerSetup sanitizer_setup(const std::filesystem::path& module,
                                                        OnFinding on_finding);

}  // namespace stepd::diagnostics
