#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "host/linkage/library_search.hpp"
#include "host/plugin/plugin_description.hpp"

/// Explains why the dynamic loader did not load a module with the libraries that it brings.
namespace stepd::plugin {

/// Every fact that quotes the dynamic loader begins with this.
inline constexpr std::string_view loader_failed = "cannot be loaded: ";

/// The file that this process has loaded under the name of a library, if any.
[[nodiscard]] std::optional<std::filesystem::path> loaded_library(const std::string& name);

/// stepd-plugin links these. A plugin that brings one under the same soname gets stepd's.
[[nodiscard]] bool is_in_plugin_processes(const std::string& library);

/// Names such a library if it differs from stepd's, with the remedy. It is empty otherwise.
[[nodiscard]] std::string unused_library(const linkage::Libraries& libraries);

/// A process has one library of each name. Reports a library of the module whose name stands for
/// other code in this process, unless stepd-plugin links it.
[[nodiscard]] std::optional<BadDescription> shadowed_library(const std::filesystem::path& module);

}  // namespace stepd::plugin
