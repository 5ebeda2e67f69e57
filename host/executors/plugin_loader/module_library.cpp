#include "host/executors/plugin_loader/module_library.hpp"

#include <dlfcn.h>

#include <boost/dll/shared_library.hpp>

#include "host/core/call/borrowed.hpp"
#include "host/executors/plugin_loader/loader_errors.hpp"

namespace stepd::plugin {
namespace {

namespace load_mode = boost::dll::load_mode;

constexpr const char* entry_symbol = "stepd_plugin_v1";

// Boost.DLL knows no name for "never unmap" and hands the bits on to dlopen.
const auto mode =
    static_cast<load_mode::type>(static_cast<int>(load_mode::rtld_now) |
                                 static_cast<int>(load_mode::rtld_local) | RTLD_NODELETE);

/// The loader's own words; they stand in the middle of Boost.DLL's, behind the module's path.
std::string loader_words(const std::filesystem::path& module, std::string words) {
  constexpr std::string_view before = "dlerror system message: ";
  const auto begin = words.find(before);
  const auto end = words.rfind("): ");
  if (begin == std::string::npos || end == std::string::npos || end < begin) return words;
  words = words.substr(begin + before.size(), end - begin - before.size());
  const std::string path = module.string() + ": ";
  if (words.starts_with(path)) words.erase(0, path.size());
  // The user knows the files by their places beside the plugin, not by the paths of the copies.
  const auto replace = [&words](const std::string& copy, std::string_view name) {
    for (auto at = words.find(copy); at != std::string::npos;
         at = words.find(copy, at + name.size())) {
      words.replace(at, copy.size(), name);
    }
  };
  replace(module.string(), "the plugin");
  replace(module.parent_path().string() + "/", "");
  return words;
}

/// Null: its step types do not follow from its configuration.
const stepd_by_configuration* by_configuration(const stepd_plugin* plugin) {
  if (plugin == nullptr || !STEPD_HAS_FUNCTION(plugin, extension)) return nullptr;
  const auto* offered =
      static_cast<const stepd_by_configuration*>(plugin->extension(STEPD_BY_CONFIGURATION));
  return offered != nullptr && STEPD_HAS_FUNCTION(offered, describe) ? offered : nullptr;
}

}  // namespace

std::variant<ModuleLibrary, BadDescription> open_module(const std::filesystem::path& module,
                                                        const std::string& configuration) {
  std::shared_ptr<boost::dll::shared_library> library;
  try {
    library = std::make_shared<boost::dll::shared_library>(module, mode);
  } catch (const boost::dll::fs::system_error& error) {
    if (auto shadowed = shadowed_library(module)) return *std::move(shadowed);
    // Only what() holds the loader's own words; the error code is always the same.
    return BadDescription{std::string(loader_failed) + loader_words(module, error.what())};
  }
  if (auto shadowed = shadowed_library(module)) return *std::move(shadowed);
  if (!library->has(entry_symbol)) {
    return BadDescription{"does not export stepd_plugin_v1"};
  }
  const auto describe_itself = library->get<const stepd_plugin*()>(entry_symbol);
  const stepd_plugin* plugin = describe_itself();
  const auto* configured = by_configuration(plugin);
  if (configured != nullptr) {
    // Where there is none, the plugin is refused by its init, in its own words.
    const stepd_plugin* as_configured = configured->describe(lend(configuration));
    if (as_configured != nullptr) plugin = as_configured;
  }
  auto described = describe(plugin, configured != nullptr ? 0 : 1);
  if (auto* bad = std::get_if<BadDescription>(&described)) {
    if (configured != nullptr) bad->cure = "correct its configuration, then restart stepd";
    return std::move(*bad);
  }
  return ModuleLibrary{library, plugin, std::get<PluginDescription>(std::move(described))};
}

}  // namespace stepd::plugin
