#include "plugins/files/files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <random>
#include <stepd/outcome.hpp>
#include <system_error>
#include <utility>

namespace files {
namespace {

namespace fs = std::filesystem;

[[noreturn]] void throw_file_error(const char* verb, const fs::path& path, int error = errno) {
  throw FileError{std::string{"cannot "} + verb + " " + path.string() + ": " +
                      std::generic_category().message(error),
                  error == ENOSPC || error == EDQUOT};
}

[[nodiscard]] bool leads_down(const fs::path& path) {
  return path.is_relative() && path.has_filename() && path.filename() != "." &&
         std::find(path.begin(), path.end(), "..") == path.end();
}

void sync_folder(const fs::path& folder) {
  const int descriptor = ::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) throw_file_error("open", folder);
  const int error = ::fsync(descriptor) == 0 ? 0 : errno;
  ::close(descriptor);
  // Some network file systems cannot synchronize a folder.
  if (error != 0 && error != EINVAL) throw_file_error("write", folder, error);
}

void create_folders(const fs::path& folder) {
  if (::access(folder.c_str(), F_OK) == 0 || !folder.has_relative_path()) return;
  create_folders(folder.parent_path());
  if (::mkdir(folder.c_str(), 0777) != 0 && errno != EEXIST) throw_file_error("create", folder);
  sync_folder(folder.parent_path());
}

[[nodiscard]] fs::path resolved(const TenantFolder& own, const std::string& name,
                                const std::string& where, fs::file_type type) {
  if (own.root.empty()) {
    throw stepd::Refused{"no_files_folder", where +
                                                ": no folder is configured for files: set "
                                                "files at the top of stepd's configuration"};
  }
  const auto bad_path = [&](const std::string& fact) {
    return stepd::Refused{"bad_path", where + ": \"" + name + "\" " + fact +
                                          ": give a relative path such as reports/today.csv"};
  };
  constexpr auto outside = "is not inside the tenant's folder";
  if (name.find('\0') != std::string::npos || !leads_down(name) || !leads_down(own.tenant)) {
    throw bad_path(outside);
  }
  try {
    const auto folder = fs::weakly_canonical(fs::absolute(own.root) / own.tenant);
    auto path = fs::weakly_canonical(folder / name);
    if (!leads_down(path.lexically_relative(folder))) throw bad_path(outside);
    std::error_code error;
    const auto status = fs::symlink_status(path, error);
    if (error == std::errc::not_a_directory || (fs::exists(status) && status.type() != type)) {
      throw bad_path(type == fs::file_type::regular ? "is not a regular file" : "is not a folder");
    }
    return path;
  } catch (const fs::filesystem_error& error) {
    if (error.code() == std::errc::filename_too_long) throw bad_path("is too long");
    throw_file_error("open", name, error.code().value());
  }
}

[[nodiscard]] std::string temporary_name() {
  std::random_device random;
  return ".stepd-" + std::to_string(random()) + "-" + std::to_string(random());
}

}  // namespace

fs::path TenantFolder::path_of(const std::string& name, const std::string& where) const {
  return resolved(*this, name, where, fs::file_type::regular);
}

fs::path TenantFolder::create_folder(const std::string& name, const std::string& where) const {
  auto folder = resolved(*this, name, where, fs::file_type::directory);
  create_folders(folder);
  return folder;
}

Upload::Upload(fs::path path) : path_{std::move(path)} {
  std::FILE* const file = std::fopen(path_.c_str(), "rbe");
  if (file == nullptr) throw_file_error("open", path_);
  file_.reset(file, [](std::FILE* open) { std::fclose(open); });
  struct stat status {};
  if (::fstat(::fileno(file), &status) != 0) throw_file_error("read", path_);
  size_ = static_cast<std::size_t>(status.st_size);
  version_ = path_.string() + " " + std::to_string(status.st_ino) + " " + std::to_string(size_) +
             " " + std::to_string(status.st_ctim.tv_sec) + "." +
             std::to_string(status.st_ctim.tv_nsec);
}

std::size_t Upload::read(std::size_t offset, std::span<char> buffer) const {
  const auto count = ::pread(::fileno(file_.get()), buffer.data(),
                             std::min(buffer.size(), size_ - offset), static_cast<off_t>(offset));
  if (count < 0) throw_file_error("read", path_);
  if (count == 0) throw FileError{path_.string() + " was truncated while it was read"};
  return static_cast<std::size_t>(count);
}

Download::Download(fs::path path, std::size_t bytes_max)
    : path_{std::move(path)},
      temporary_{path_.parent_path() / temporary_name()},
      bytes_max_{bytes_max} {
  create_folders(path_.parent_path());
  // A file without a name vanishes even if the process is killed. NFS has no such files.
  descriptor_ = ::open(path_.parent_path().c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0666);
  if (descriptor_ >= 0) return;
  is_unnamed_ = false;
  descriptor_ = ::open(temporary_.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0666);
  if (descriptor_ < 0) throw_file_error("create", path_);
}

Download::~Download() {
  ::close(descriptor_);
  ::unlink(temporary_.c_str());
}

bool Download::append(std::string_view bytes) {
  if (bytes.size() > bytes_max_ - size_) return false;
  size_ += bytes.size();
  while (!bytes.empty()) {
    const auto count = ::write(descriptor_, bytes.data(), bytes.size());
    if (count < 0) throw_file_error("write", path_);
    bytes.remove_prefix(static_cast<std::size_t>(count));
  }
  return true;
}

void Download::commit() {
  if (::fsync(descriptor_) != 0) throw_file_error("write", path_);
  const auto self = "/proc/self/fd/" + std::to_string(descriptor_);
  if (is_unnamed_ &&
      ::linkat(AT_FDCWD, self.c_str(), AT_FDCWD, temporary_.c_str(), AT_SYMLINK_FOLLOW) != 0) {
    throw_file_error("create", path_);
  }
  if (::rename(temporary_.c_str(), path_.c_str()) != 0) throw_file_error("create", path_);
  sync_folder(path_.parent_path());
}

}  // namespace files
