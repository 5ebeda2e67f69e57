#include "host/features/plugins/file_changes.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <vector>

#include "base/linkage/library_search.hpp"
#include "base/system/file_descriptor.hpp"

namespace stepd::daemon {

FileChanges::Stamp FileChanges::stamp_of(const std::filesystem::path& file) {
  Stamp stamp{};
  std::size_t at = 0;
  for (const std::string& name : {file.string(), file.string() + ".sig"}) {
    struct stat status {};
    ::stat(name.c_str(), &status);
    stamp.at(at++) = static_cast<std::int64_t>(status.st_ino);
    stamp.at(at++) = status.st_size;
    stamp.at(at++) = std::int64_t{status.st_ctim.tv_sec} * 1'000'000'000 + status.st_ctim.tv_nsec;
  }
  return stamp;
}

void FileChanges::note(const std::filesystem::path& file) {
  stamps_.erase(file);
  if (const Stamp stamp = stamp_of(file); stamp != Stamp{}) stamps_.emplace(file, stamp);
}

bool FileChanges::has_changed(const std::filesystem::path& file) const {
  const auto noted = stamps_.find(file);
  return stamp_of(file) != (noted == stamps_.end() ? Stamp{} : noted->second);
}

std::set<std::filesystem::path> FileChanges::known() const {
  std::set<std::filesystem::path> files;
  for (const auto& [file, stamp] : stamps_) files.insert(file);
  return files;
}

/// The kernel denies a read lease on such a file; see fcntl(2).
bool is_being_written(const std::filesystem::path& file) {
  // Network file systems also deny a lease for other reasons, so a denial counts only for a while.
  constexpr std::chrono::seconds longest_pause{3};
  std::error_code gone;
  if (!std::filesystem::is_regular_file(file, gone)) return false;
  const auto modified = std::filesystem::last_write_time(file, gone);
  const auto now = std::filesystem::file_time_type::clock::now();
  if (gone || std::chrono::abs(now - modified) > longest_pause) return false;
  const plugin::FileDescriptor opened(::open(file.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  // A writer that breaks the lease would otherwise end this process with SIGIO.
  if (!opened.is_open() || ::fcntl(opened.number(), F_SETSIG, SIGWINCH) != 0) return false;
  if (::fcntl(opened.number(), F_SETLEASE, F_RDLCK) != 0) return errno == EAGAIN;
  ::fcntl(opened.number(), F_SETLEASE, F_UNLCK);
  return false;
}

std::optional<std::chrono::nanoseconds> time_until_complete(const std::filesystem::path& plugin) {
  constexpr std::chrono::milliseconds quiet_time{200};
  std::chrono::nanoseconds rest{};
  std::error_code gone;
  if (!std::filesystem::is_regular_file(plugin, gone)) return rest;
  // stepd_add_plugin keeps this marker from before the link until the libraries are in place.
  if (std::filesystem::exists(plugin.string() + ".linking", gone)) return std::nullopt;
  std::vector<std::filesystem::path> files{plugin};
  const linkage::Libraries libraries = linkage::find_libraries(plugin);
  for (const linkage::Library& library : libraries.brought) files.push_back(library.source);
  for (const std::filesystem::path& file : files) {
    if (is_being_written(file)) return std::nullopt;
    const auto modified = std::filesystem::last_write_time(file, gone);
    const auto now = std::filesystem::file_time_type::clock::now();
    if (!gone && modified <= now) rest = std::max(rest, quiet_time - (now - modified));
  }
  return rest;
}

}  // namespace stepd::daemon
