#include "host/plugin/loader_errors.hpp"

#include <dlfcn.h>
#include <link.h>

#include <algorithm>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "host/linkage/dynamic_section.hpp"
#include "host/plugin/module_folder.hpp"

namespace stepd::plugin {
namespace {

std::optional<std::filesystem::path> loaded_library(const std::string& name) {
  void* const handle = ::dlopen(name.c_str(), RTLD_LAZY | RTLD_NOLOAD);
  if (handle == nullptr) return std::nullopt;
  link_map* map = nullptr;
  std::optional<std::filesystem::path> file;
  if (::dlinfo(handle, RTLD_DI_LINKMAP, static_cast<void*>(&map)) == 0) file = map->l_name;
  ::dlclose(handle);
  return file;
}

/// The file with other contents that this process uses under the library's name, if any.
std::optional<std::filesystem::path> loaded_in_place_of(const std::filesystem::path& library) {
  auto loaded = loaded_library(library.filename().string());
  std::error_code unknown;
  if (!loaded || std::filesystem::equivalent(*loaded, library, unknown)) return std::nullopt;
  if (bytes_in(*loaded) == bytes_in(library)) return std::nullopt;
  return loaded;
}

/// Whether the program links the library, directly or through others that this process has too.
bool links(const std::filesystem::path& program, const std::string& library) {
  std::set<std::string> names;
  for (std::vector<std::filesystem::path> files{program}; !files.empty();) {
    const auto section = linkage::read_dynamic_section(bytes_in(files.back()).value_or(""));
    files.pop_back();
    for (const std::string& name : section.needed) {
      if (name == library) return true;
      if (!names.insert(name).second) continue;
      if (auto file = loaded_library(name)) files.push_back(*std::move(file));
    }
  }
  return false;
}

}  // namespace

std::string unused_library(const linkage::Libraries& libraries) {
  std::error_code unknown;
  const auto program = std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path() /
                       STEPD_PLUGIN_PROGRAM_FROM_DAEMON;
  for (const linkage::Library& library : libraries.brought) {
    const std::string name = library.place.filename().string();
    if (library.is_extra || !loaded_in_place_of(library.source) || !links(program, name)) continue;
    return "brings the library " + name + ", but gets the one that stepd uses; " +
           "if it needs its own, link that library statically";
  }
  return {};
}

std::optional<BadDescription> shadowed_library(const std::filesystem::path& module) {
  // The search reads every file, which a process with nothing to report must not pay for.
  const auto is_shadowed = [](const std::filesystem::path& file) {
    return loaded_in_place_of(file) && !links("/proc/self/exe", file.filename().string());
  };
  if (std::ranges::none_of(libraries_around(module), is_shadowed)) return std::nullopt;
  const linkage::Libraries libraries = linkage::find_libraries(module);
  for (const linkage::Library& library : libraries.brought) {
    const std::string name = library.place.filename().string();
    const auto other = loaded_library(name);
    if (!other || library.is_extra || !is_shadowed(library.source)) continue;
    return BadDescription{
        "brings the library " + name + ", but its process uses " + other->string() + " instead",
        "take that one out of LD_LIBRARY_PATH and LD_PRELOAD, or remove the plugin's copy"};
  }
  return std::nullopt;
}

}  // namespace stepd::plugin
