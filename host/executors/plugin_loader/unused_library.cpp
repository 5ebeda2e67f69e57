// This file is separate from loader_errors.cpp, so that stepd-plugin does not link libelf.
#include <dlfcn.h>

#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "base/linkage/dynamic_section.hpp"
#include "host/executors/plugin_loader/loader_errors.hpp"
#include "host/executors/plugin_loader/module_folder.hpp"

namespace stepd::plugin {
namespace {

/// Returns the libraries that the program links, directly or through others. It loads them for
/// good, because link-time optimisation may have dropped some from this process.
std::set<std::string> load_libraries_of(const std::filesystem::path& program) {
  std::set<std::string> names;
  for (std::vector<std::filesystem::path> files{program}; !files.empty();) {
    const auto section = linkage::read_dynamic_section(bytes_in(files.back()).value_or(""));
    files.pop_back();
    for (const std::string& name : section.needed) {
      if (!names.insert(name).second) continue;
      if (!loaded_library(name)) static_cast<void>(::dlopen(name.c_str(), RTLD_LAZY));
      if (auto file = loaded_library(name)) files.push_back(*std::move(file));
    }
  }
  return names;
}

}  // namespace

std::string unused_library(const linkage::Libraries& libraries) {
  if (libraries.brought.empty()) return {};
  std::error_code unknown;
  const auto program = std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path() /
                       STEPD_PLUGIN_PROGRAM_FROM_DAEMON;
  const std::set<std::string> linked = load_libraries_of(program);
  for (const linkage::Library& library : libraries.brought) {
    const std::string name = library.place.filename().string();
    if (library.is_extra || !linked.contains(name) || !loaded_in_place_of(library.source)) continue;
    return "brings the library " + name + ", but gets the one that stepd uses; " +
           "if it needs its own, link that library statically";
  }
  return {};
}

}  // namespace stepd::plugin
