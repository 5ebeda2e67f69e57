#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <string_view>

#include "model/id.hpp"

namespace stepd::plugin {

/// `stepctl plugin deploy` copies builds into this subfolder of the first plugin folder.
inline constexpr std::string_view staged_builds_name = ".builds";

struct ContainedPlugin;
/// Makes calls in a staged build, whose processes end afterwards (J15).
using Preview = std::function<void(const ContainedPlugin&)>;

/// Says which file a staged build must replace in order to take calls (J15).
struct DeployPlan {
  std::string id{};
  std::string version{};
  engine::ModuleHash module{};
  std::filesystem::path target{};
};

}  // namespace stepd::plugin
