#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <mutex>
#include <vector>

namespace stepd::plugin {

/// Remembers where the libraries of plugins were looked for, and compares those paths on request.
/// They are polled because they can lie behind links, or in folders that do not exist yet. Any
/// thread may call it.
class LibraryWatch final {
 public:
  /// Call this before the library is read, so that no later change is missed.
  void add(const std::filesystem::path& plugin, const std::filesystem::path& library);
  void forget(const std::filesystem::path& plugin);

  /// The plugins for which a library, its signature or its folder's permissions have changed.
  [[nodiscard]] std::vector<std::filesystem::path> changed() const;
  /// Whether some plugin needs this file, under any name.
  [[nodiscard]] bool is_needed(const std::filesystem::path& file) const;

 private:
  using Marks = std::map<std::filesystem::path, std::vector<std::int64_t>>;

  mutable std::mutex mutex_;
  std::map<std::filesystem::path, Marks> plugins_;
};

}  // namespace stepd::plugin
