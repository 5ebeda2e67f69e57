#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <set>

namespace stepd::daemon {

/// Remembers the state in which plugin files and their signatures were last read. One thread at a
/// time may use it.
class FileChanges final {
 public:
  /// Call it just before the file is read, so that no change falls in between.
  void note(const std::filesystem::path& file);
  [[nodiscard]] bool has_changed(const std::filesystem::path& file) const;
  /// Returns the files that existed when they were noted.
  [[nodiscard]] std::set<std::filesystem::path> known() const;

 private:
  using Stamp = std::array<std::int64_t, 6>;  // All are zero if nothing exists.
  [[nodiscard]] static Stamp stamp_of(const std::filesystem::path& file);

  std::map<std::filesystem::path, Stamp> stamps_;
};

/// Returns whether a process has the file open for writing, as far as the file system can tell.
[[nodiscard]] bool is_being_written(const std::filesystem::path& file);

/// A compiler's output counts as complete once the plugin and its libraries have been unchanged for
/// a moment. Returns the rest of that time, or nothing while the build is known to be running.
[[nodiscard]] std::optional<std::chrono::nanoseconds> time_until_complete(
    const std::filesystem::path& plugin);

}  // namespace stepd::daemon
