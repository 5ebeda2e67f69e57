#include "host/executors/plugin_loader/loader_errors.hpp"

#include <dlfcn.h>
#include <link.h>

#include <algorithm>
#include <cstdlib>
#include <sstream>
#include <system_error>

#include "host/executors/plugin_loader/module_folder.hpp"

namespace stepd::plugin {
namespace {

/// Returns whether a variable of the dynamic loader lists the file or folder.
bool is_listed_in(const char* variable, const std::filesystem::path& path) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread changes the environment
  const char* const value = std::getenv(variable);
  std::string list = value == nullptr ? "" : value;
  std::ranges::replace(list, ' ', ':');
  std::istringstream entries(list);
  std::error_code unknown;
  for (std::string entry; std::getline(entries, entry, ':');) {
    if (entry == path.filename() || std::filesystem::equivalent(entry, path, unknown)) return true;
  }
  return false;
}

}  // namespace

std::optional<std::filesystem::path> loaded_library(const std::string& name) {
  void* const handle = ::dlopen(name.c_str(), RTLD_LAZY | RTLD_NOLOAD);
  if (handle == nullptr) return std::nullopt;
  link_map* map = nullptr;
  std::optional<std::filesystem::path> file;
  if (::dlinfo(handle, RTLD_DI_LINKMAP, static_cast<void*>(&map)) == 0) file = map->l_name;
  ::dlclose(handle);
  return file;
}

std::optional<std::filesystem::path> loaded_in_place_of(const std::filesystem::path& library) {
  auto loaded = loaded_library(library.filename().string());
  std::error_code unknown;
  if (!loaded || std::filesystem::equivalent(*loaded, library, unknown)) return std::nullopt;
  if (bytes_in(*loaded) == bytes_in(library)) return std::nullopt;
  return loaded;
}

std::optional<BadDescription> shadowed_library(const std::filesystem::path& module) {
  for (const auto& library : libraries_around(module)) {
    const auto other = loaded_in_place_of(library);
    if (!other || !(is_listed_in("LD_PRELOAD", *other) ||
                    is_listed_in("LD_LIBRARY_PATH", other->parent_path())))
      continue;
    const std::string name = library.filename().string();
    return BadDescription{
        "brings the library " + name + ", but its process uses " + other->string() + " instead",
        "take that one out of LD_LIBRARY_PATH and LD_PRELOAD, or remove the plugin's copy"};
  }
  return std::nullopt;
}

}  // namespace stepd::plugin
