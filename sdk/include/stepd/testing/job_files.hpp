#pragma once

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>

namespace stepd::testing {

/// The folder of Context::files in a test: a temporary one, which is deleted with the last copy of
/// this object. One thread at a time may call it.
class JobFiles {
 public:
  /// Creates the folder at the first call. Throws std::system_error.
  [[nodiscard]] const std::filesystem::path& path() const {
    if (!folder_->path.empty()) return folder_->path;
    std::string name = std::filesystem::temp_directory_path() / "stepd-files-XXXXXX";
    if (::mkdtemp(name.data()) == nullptr) {
      throw std::system_error(errno, std::generic_category(), "cannot create " + name);
    }
    return folder_->path = name;
  }

 private:
  struct Folder {
    Folder() = default;
    Folder(const Folder&) = delete;
    Folder& operator=(const Folder&) = delete;
    ~Folder() {
      std::error_code stays;
      if (!path.empty()) std::filesystem::remove_all(path, stays);
    }
    std::filesystem::path path;
  };

  // The test shares it with the steps of its function.
  std::shared_ptr<Folder> folder_ = std::make_shared<Folder>();
};

}  // namespace stepd::testing
