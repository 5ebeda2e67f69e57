#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>

namespace stepd {
class Context;
}

namespace files {

/// A file could not be read or written. The message names it and the reason.
struct FileError : std::runtime_error {
  explicit FileError(const std::string& message, bool is_full = false)
      : std::runtime_error{message}, is_disk_full{is_full} {}
  bool is_disk_full;
};

/// Throws stepd::Refused for a full disk, and otherwise stepd::Retry without an effect.
[[noreturn]] void throw_answer(const FileError& error);

/// This is the default of the setting `file_bytes_max`.
inline constexpr std::int64_t default_file_bytes_max = std::int64_t{4} << 30U;

/// A file that is open for sending, so replacing it does not affect the request. Any thread.
class Upload final {
 public:
  /// Throws FileError, as `read` does.
  explicit Upload(std::filesystem::path path);

  [[nodiscard]] std::size_t size() const { return size_; }
  /// A library can open the same file by this path, for as long as this object lives.
  [[nodiscard]] std::filesystem::path open_path() const;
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

/// A file that a job has named.
struct Place {
  std::filesystem::path tenant_folder;
  std::filesystem::path name;  // This is relative to the folder, and has no symbolic link.
  std::string job;

  [[nodiscard]] std::filesystem::path path() const { return tenant_folder / name; }
};

/// The files that the job of a call may read and write. `where` is the argument that has the name.
/// The functions throw FileError, and stepd::Refused if a name leads out of the tenant's folder,
/// also through a symbolic link, or to anything but a regular file. The call's thread.
class TenantFolder final {
 public:
  /// `root` is the plugin's setting `files`. If it is empty, the host's folder is used.
  TenantFolder(std::string_view root, const stepd::Context& context)
      : root_{root}, context_{&context} {}

  [[nodiscard]] Place place_of(const std::string& name, const std::string& where) const;
  /// Opens the file that the job has written under this name, or else the one that is there (J24).
  /// Returns nothing if there is none.
  [[nodiscard]] std::optional<Upload> open(const std::string& name, const std::string& where) const;
  /// The same for the argument `file`, but it refuses the step if there is none.
  [[nodiscard]] Upload open_existing(const std::string& name) const;
  [[nodiscard]] std::filesystem::path create_folder(const std::string& name,
                                                    const std::string& where) const;
  /// Returns the value of `job.files`.
  [[nodiscard]] std::string job_folder() const;

 private:
  [[nodiscard]] Place own_folder(const std::string& where) const;

  std::string_view root_;
  const stepd::Context* context_;
};

/// A file that appears under its name whole or not at all. Its functions throw FileError. One
/// thread.
class Download final {
 public:
  Download(Place place, std::size_t bytes_max);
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
  Place place_;
  std::filesystem::path path_;
  std::filesystem::path temporary_;
  std::size_t bytes_max_;
  std::size_t size_ = 0;
  int descriptor_ = -1;
  bool is_unnamed_ = true;
};

}  // namespace files
