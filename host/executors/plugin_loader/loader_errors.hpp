#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "base/linkage/library_search.hpp"
#include "host/executors/plugin_loader/plugin_description.hpp"

/// Explains why the dynamic loader did not load a module with the libraries that it brings.
namespace stepd::plugin {

/// Every fact that quotes the dynamic loader begins with this.
inline constexpr std::string_view loader_failed = "cannot be loaded: ";

[[nodiscard]] std::optional<std::filesystem::path> loaded_library(const std::string& name);
/// The file with other contents that this process uses under the library's name, if any.
[[nodiscard]] std::optional<std::filesystem::path> loaded_in_place_of(
    const std::filesystem::path& library);

/// A plugin gets stepd's copy of a library that stepd-plugin links. This names such a library if
/// the plugin's copy differs, with the remedy. It is empty otherwise.
[[nodiscard]] std::string unused_library(const linkage::Libraries& libraries);

/// A process has one library of each name. Reports a library of the module whose name stands for
/// other code in this process because of LD_PRELOAD or LD_LIBRARY_PATH.
[[nodiscard]] std::optional<BadDescription> shadowed_library(const std::filesystem::path& module);

}  // namespace stepd::plugin
