#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>

namespace files {

/// A file could not be read or written. The message names it and the reason.
struct FileError : std::runtime_error {
  explicit FileError(const std::string& message, bool is_full = false)
      : std::runtime_error{message}, is_disk_full{is_full} {}
  bool is_disk_full;
};

/// This is the default of the setting `file_bytes_max`.
inline constexpr std::int64_t default_file_bytes_max = std::int64_t{4} << 30U;

/// The files that the jobs of one tenant may read and write.
struct TenantFolder {
  std::string_view root;  // This is the setting `files`, which may be empty.
  std::string_view tenant;

  /// Resolves a name that a job has given at the argument `where`. Throws stepd::Refused if it
  /// leads out of the folder, also through a symbolic link, or to anything but a regular file.
  [[nodiscard]] std::filesystem::path path_of(const std::string& name,
                                              const std::string& where) const;
  /// Resolves the name of a folder in the same way, and creates it. It also throws FileError.
  [[nodiscard]] std::filesystem::path create_folder(const std::string& name,
                                                    const std::string& where) const;
};

/// A file that is open for sending, so replacing it does not affect the request. Any thread.
class Upload final {
 public:
  /// Throws FileError, as `read` does.
  explicit Upload(std::filesystem::path path);

  [[nodiscard]] std::size_t size() const { return size_; }
  /// This text differs for another file, and after a change to this one.
  [[nodiscard]] const std::string& version() const { return version_; }
  /// Reads at least one byte at an offset below `size`, and returns the count.
  [[nodiscard]] std::size_t read(std::size_t offset, std::span<char> buffer) const;

 private:
  std::filesystem::path path_;
  std::shared_ptr<std::FILE> file_;  // The copies of a request share it.
  std::size_t size_ = 0;
  std::string version_;
};

/// A file that appears under its name whole or not at all. Its functions throw FileError. One
/// thread.
class Download final {
 public:
  Download(std::filesystem::path path, std::size_t bytes_max);
  ~Download();
  Download(const Download&) = delete;
  Download& operator=(const Download&) = delete;

  [[nodiscard]] std::size_t size() const { return size_; }
  [[nodiscard]] std::size_t bytes_max() const { return bytes_max_; }
  /// Returns false if the file would exceed `bytes_max`.
  [[nodiscard]] bool append(std::string_view bytes);
  /// Makes the file durable under its name, in place of any earlier one.
  void commit();

 private:
  std::filesystem::path path_;
  std::filesystem::path temporary_;
  std::size_t bytes_max_;
  std::size_t size_ = 0;
  int descriptor_ = -1;
  bool is_unnamed_ = true;
};

}  // namespace files
