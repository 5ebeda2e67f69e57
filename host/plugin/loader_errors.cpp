#include "host/plugin/loader_errors.hpp"

#include <dlfcn.h>
#include <link.h>

#include <algorithm>
#include <system_error>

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

/// Some systems link libcrypto with compression libraries, which dlsym then searches too.
bool comes_with_libcrypto(const char* symbol) {
  void* const handle = ::dlopen("libcrypto.so.3", RTLD_LAZY | RTLD_NOLOAD);
  if (handle == nullptr) return false;
  const bool is_found = ::dlsym(handle, symbol) != nullptr;
  ::dlclose(handle);
  return is_found;
}

bool is_in_plugin_processes(const std::string& library) {
  if (library.starts_with("libz.")) return comes_with_libcrypto("inflate");
  if (library.starts_with("libzstd.")) return comes_with_libcrypto("ZSTD_compress");
  return library.starts_with("libcrypto.") || library.starts_with("libseccomp.") ||
         library.starts_with("libabsl_");
}

}  // namespace

std::string unused_library(const linkage::Libraries& libraries) {
  for (const linkage::Library& library : libraries.brought) {
    const std::string name = library.place.filename().string();
    if (!is_in_plugin_processes(name) || !loaded_in_place_of(library.source)) continue;
    return "brings the library " + name + ", but gets the one that stepd uses; " +
           "if it needs its own, link that library statically";
  }
  return {};
}

std::optional<BadDescription> shadowed_library(const std::filesystem::path& module) {
  const auto libraries = libraries_around(module);
  for (const auto& library : libraries) {
    const std::string name = library.filename().string();
    const auto other = is_in_plugin_processes(name) ? std::nullopt : loaded_in_place_of(library);
    // A build may have several variants of a library in its subfolders.
    if (!other || std::ranges::count(libraries, other->lexically_normal()) != 0) continue;
    return BadDescription{
        "brings the library " + name + ", but its process uses " + other->string() + " instead",
        "take that one out of LD_LIBRARY_PATH and LD_PRELOAD, or remove the plugin's copy"};
  }
  return std::nullopt;
}

}  // namespace stepd::plugin
