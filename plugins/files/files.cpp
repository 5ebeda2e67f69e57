#include "plugins/files/files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <random>
#include <stepd/context.hpp>
#include <stepd/outcome.hpp>
#include <system_error>
#include <utility>

#include "storage/exports/job_exports.hpp"

namespace files {
namespace {

namespace fs = std::filesystem;
using stepd::exports::JobExports;

constexpr std::string_view job_folders = "stepd-jobs";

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

[[nodiscard]] Place resolved(Place place, const std::string& name, const std::string& where,
                             fs::file_type type) {
  const auto bad_path = [&](const std::string& fact) {
    return stepd::Refused{"bad_path", where + ": \"" + name + "\" " + fact +
                                          ": give a relative path such as reports/today.csv"};
  };
  constexpr auto outside = "is not inside the tenant's folder";
  if (name.find('\0') != std::string::npos || !leads_down(name)) throw bad_path(outside);
  try {
    place.tenant_folder = fs::weakly_canonical(place.tenant_folder);
    const auto path = fs::weakly_canonical(place.tenant_folder / name);
    place.name = path.lexically_relative(place.tenant_folder);
    if (!leads_down(place.name)) throw bad_path(outside);
    std::error_code error;
    const auto status = fs::symlink_status(path, error);
    if (error == std::errc::not_a_directory || (fs::exists(status) && status.type() != type)) {
      throw bad_path(type == fs::file_type::regular ? "is not a regular file" : "is not a folder");
    }
    return place;
  } catch (const fs::filesystem_error& error) {
    if (error.code() == std::errc::filename_too_long) throw bad_path("is too long");
    throw_file_error("open", name, error.code().value());
  }
}

/// Only one job writes into a job's own folder.
[[nodiscard]] bool is_export(const Place& place) { return *place.name.begin() != job_folders; }

[[nodiscard]] std::string temporary_name() {
  std::random_device random;
  return ".stepd-" + std::to_string(random()) + "-" + std::to_string(random());
}

}  // namespace

void throw_answer(const FileError& error) {
  if (!error.is_disk_full) throw stepd::Retry{"file_error", error.what(), {}, true};
  throw stepd::Refused{"disk_full",
                       std::string{error.what()} + ": make room, then use job rerun --failed"};
}

Place TenantFolder::own_folder(const std::string& where) const {
  const stepd::CallFacts facts = context_->facts();
  if (!root_.empty() && leads_down(facts.tenant())) {
    return {fs::absolute(root_) / facts.tenant(), {}, std::string{facts.first_job_id()}};
  }
  try {
    const fs::path own = context_->files();
    return {own.parent_path().parent_path(), {}, own.filename().string()};
  } catch (const stepd::Retry& missing) {
    if (missing.message.starts_with("cannot")) throw FileError{missing.message};
    throw stepd::Refused{"no_files_folder", where + ": " + missing.message};
  }
}

Place TenantFolder::place_of(const std::string& name, const std::string& where) const {
  return resolved(own_folder(where), name, where, fs::file_type::regular);
}

/// The shared file is opened first: its writer has got the old one by the time it is replaced.
std::optional<Upload> TenantFolder::open(const std::string& name, const std::string& where) const {
  const Place place = place_of(name, where);
  std::optional<Upload> file;
  std::error_code error;
  if (fs::exists(place.path(), error) || error) file.emplace(place.path());
  if (!is_export(place)) return file;
  const fs::path own = JobExports{place.tenant_folder, place.job}.replaced(place.name);
  const fs::file_status status = fs::symlink_status(own, error);
  if (fs::is_regular_file(status)) return Upload{own};
  if (!fs::is_directory(status)) return file;
  throw stepd::Refused{"file_replaced", where + ": another job has replaced \"" + name +
                                            "\" since this job succeeded: rerun from the step "
                                            "that writes it"};
}

Upload TenantFolder::open_existing(const std::string& name) const {
  if (auto file = open(name, "/file")) return *std::move(file);
  throw stepd::Refused{"file_not_found", "the tenant's folder has no file " + name +
                                             ": pass the path that an earlier step has written"};
}

fs::path TenantFolder::create_folder(const std::string& name, const std::string& where) const {
  auto folder = resolved(own_folder(where), name, where, fs::file_type::directory).path();
  create_folders(folder);
  return folder;
}

std::string TenantFolder::job_folder() const {
  return (fs::path{job_folders} / own_folder("/file").job).string();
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

fs::path Upload::open_path() const {
  return "/proc/self/fd/" + std::to_string(::fileno(file_.get()));
}

std::size_t Upload::read(std::size_t offset, std::span<char> buffer) const {
  const auto count = ::pread(::fileno(file_.get()), buffer.data(),
                             std::min(buffer.size(), size_ - offset), static_cast<off_t>(offset));
  if (count < 0) throw_file_error("read", path_);
  if (count == 0) throw FileError{path_.string() + " was truncated while it was read"};
  return static_cast<std::size_t>(count);
}

Download::Download(Place place, std::size_t bytes_max)
    : place_{std::move(place)},
      path_{place_.path()},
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
  try {
    if (is_export(place_)) {
      JobExports{place_.tenant_folder, place_.job}.publish(temporary_, place_.name);
    } else {
      fs::rename(temporary_, path_);
    }
  } catch (const fs::filesystem_error& error) {
    throw_file_error("create", error.path1() == temporary_ ? path_ : error.path1(),
                     error.code().value());
  }
  sync_folder(path_.parent_path());
}

}  // namespace files
