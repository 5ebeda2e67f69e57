#pragma once

#include <filesystem>
#include <utility>

namespace stepd::daemon {

/// An empty folder in the state folder, gone at the end; so is what a killed stepd has left there.
class WorkFolder {
 public:
  explicit WorkFolder(const std::filesystem::path& state_dir) : path_(in(state_dir)) {
    clear(state_dir);
    std::filesystem::create_directory(path_);
  }
  ~WorkFolder() { clear(path_.parent_path()); }
  WorkFolder(const WorkFolder&) = delete;
  WorkFolder& operator=(const WorkFolder&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const { return path_; }

  static void clear(const std::filesystem::path& state_dir) {
    std::error_code absent;
    std::filesystem::remove_all(in(state_dir), absent);
  }

 private:
  static std::filesystem::path in(const std::filesystem::path& state_dir) {
    return state_dir / ".stepd-work";
  }

  std::filesystem::path path_;
};

}  // namespace stepd::daemon
