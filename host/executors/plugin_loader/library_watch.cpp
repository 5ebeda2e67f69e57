#include "host/executors/plugin_loader/library_watch.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "base/linkage/library_search.hpp"

namespace stepd::plugin {
namespace {

/// It is empty if there is no such file.
std::vector<std::int64_t> mark_of_library(const std::filesystem::path& library) {
  std::vector<std::int64_t> mark;
  struct stat status {};
  const auto add_file = [&](const std::filesystem::path& file) {
    if (::stat(file.c_str(), &status) != 0) {
      if (errno == EACCES) mark.push_back(EACCES);
      return false;
    }
    mark.insert(mark.end(), {static_cast<std::int64_t>(status.st_ino), status.st_size,
                             status.st_ctim.tv_sec, status.st_ctim.tv_nsec});
    return true;
  };
  if (!add_file(library)) return mark;
  add_file(linkage::signature_of_library(library));
  for (auto above = library.parent_path(); above.has_relative_path(); above = above.parent_path()) {
    if (::stat(above.c_str(), &status) != 0) continue;
    mark.insert(mark.end(), {status.st_mode, status.st_uid, status.st_gid});
  }
  return mark;
}

}  // namespace

void LibraryWatch::add(const std::filesystem::path& plugin, const std::filesystem::path& library) {
  const std::lock_guard lock(mutex_);
  plugins_[plugin].try_emplace(library, mark_of_library(library));
}

void LibraryWatch::forget(const std::filesystem::path& plugin) {
  const std::lock_guard lock(mutex_);
  plugins_.erase(plugin);
}

std::vector<std::filesystem::path> LibraryWatch::changed() const {
  const auto differs = [](const auto& each) { return mark_of_library(each.first) != each.second; };
  const std::lock_guard lock(mutex_);
  std::vector<std::filesystem::path> files;
  for (const auto& [plugin, marks] : plugins_) {
    if (std::ranges::any_of(marks, differs)) files.push_back(plugin);
  }
  return files;
}

bool LibraryWatch::is_needed(const std::filesystem::path& file) const {
  const auto is_it = [&file](const auto& each) {
    std::error_code absent;
    return std::filesystem::equivalent(each.first, file, absent);
  };
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(plugins_, [&](const auto& each) {
    return each.first != file && std::ranges::any_of(each.second, is_it);
  });
}

}  // namespace stepd::plugin
