#pragma once

#include <array>
#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

namespace stepd::plugin {

/// The device and inode of what a path names now, or zeros.
using FolderIdentity = std::array<std::uint64_t, 2>;
[[nodiscard]] FolderIdentity identity_of(const std::filesystem::path& folder);

/// Whether another folder without plugins has taken the place of `before`, as a mount point does
/// when its share is unmounted. An unreadable folder counts as one without plugins.
[[nodiscard]] bool is_vacated(const std::filesystem::path& folder, const FolderIdentity& before);

/// Finds changed plugin files by comparing readings of one folder, because shared storage sends no
/// inotify events. One thread at a time may call it.
class FolderPoll final {
 public:
  /// Takes the files that are there as known. A change of `lock` changes every plugin.
  explicit FolderPoll(std::filesystem::path folder = {}, std::filesystem::path lock = {});

  struct Changes {
    std::vector<std::filesystem::path> files{};
    std::string trouble{};  // It follows the folder's name, and is returned once.
  };
  /// Returns the files that have changed, and look the same in this reading as in the last one.
  /// While the folder is away it returns none, and afterwards all.
  [[nodiscard]] Changes read();
  /// Takes the file as known in its present state. A file of another folder is ignored.
  void note(const std::filesystem::path& file);

 private:
  using Mark = std::vector<std::int64_t>;
  struct Reading {
    std::map<std::filesystem::path, Mark> files{};
    FolderIdentity identity{};
    std::string trouble{};
  };

  [[nodiscard]] Mark mark_of(const std::filesystem::path& file) const;
  [[nodiscard]] Reading take_reading() const;

  std::filesystem::path folder_;
  std::filesystem::path lock_;
  Reading known_;
  Reading last_;
};

}  // namespace stepd::plugin
