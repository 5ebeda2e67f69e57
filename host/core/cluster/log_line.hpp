#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::cluster {

/// Something for the daemon's log.
struct LogLine {
  enum class Level : std::uint8_t { info, warning };
  Level level = Level::info;
  std::string_view event{};  // a literal, like the names of the fields
  std::vector<std::pair<std::string_view, std::string>> fields{};
};

/// Called from any thread.
using Log = std::function<void(const LogLine&)>;

}  // namespace stepd::cluster
