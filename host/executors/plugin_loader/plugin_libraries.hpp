#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <string_view>
#include <variant>

#include "host/executors/plugin_loader/judged_file.hpp"
#include "host/executors/plugin_loader/module_folder.hpp"
#include "host/executors/plugin_loader/plugin_file.hpp"

namespace stepd::plugin {

/// Receives each path where a library is looked for, before that path is read.
using NoticePath = std::function<void(const std::filesystem::path&)>;

/// Reads a plugin and the libraries that it brings. Each library must pass the same checks as the
/// plugin, except that it needs no note. A missing library shows only when the plugin is loaded,
/// because the system may have it.
[[nodiscard]] std::variant<PluginFile, Refusal> read_plugin_build(
    const std::filesystem::path& path, Writers writers = Writers::host_only,
    const NoticePath& notice = {});

/// Reduces the build to the plugin and the libraries that it links (X80).
void leave_out_extras(PluginFile& file, std::string why);

/// Whether the file is a complete shared library that was evidently not meant to be a plugin.
[[nodiscard]] bool is_plain_library(const std::filesystem::path& path);

/// A warning if the plugin gets a library from stepd in place of its own, or from a later folder of
/// its run path because it was copied out of its build tree alone, or if files were left out.
[[nodiscard]] std::string library_warning(const PluginFile& file);

/// For two builds with the same plugin file, names a library that differs and gives the remedy.
/// The text follows the name of the plugin's file. It is empty for other builds.
[[nodiscard]] std::string library_change(const Module& before, const Module& now);

/// The remedy for a missing library, symbol or symbol version, and empty for any other fact.
[[nodiscard]] std::string cure_of_loader_error(const std::filesystem::path& module,
                                               std::string_view fact);

}  // namespace stepd::plugin
