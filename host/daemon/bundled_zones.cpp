#include "host/daemon/bundled_zones.hpp"

#include <absl/time/internal/cctz/include/cctz/zone_info_source.h>

#include <filesystem>
#include <string>

namespace stepd::daemon {

void fall_back_to_bundled_zones() {
  // This variable is the extension point that cctz documents for other sources of zones.
  auto& factory = absl::time_internal::cctz_extension::zone_info_source_factory;
  factory = [](const std::string& name, const auto& open_file) {
    auto source = open_file(name);
    if (source) return source;
    std::error_code unknown;
    const auto program = std::filesystem::read_symlink("/proc/self/exe", unknown);
    return open_file(program.parent_path().parent_path() / "share/stepd/zoneinfo" / name);
  };
}

}  // namespace stepd::daemon
