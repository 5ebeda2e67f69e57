// This file is separate from loader_errors.cpp, so that stepd-plugin does not link libelf.
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "host/linkage/dynamic_section.hpp"
#include "host/plugin/loader_errors.hpp"
#include "host/plugin/module_folder.hpp"

namespace stepd::plugin {
namespace {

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

}  // namespace stepd::plugin
