#include "storage/exports/job_exports.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <iterator>
#include <system_error>
#include <utility>
#include <vector>

#include "base/system/file_descriptor.hpp"
#include "model/job_files.hpp"

namespace stepd::exports {
namespace {

namespace fs = std::filesystem;
using plugin::FileDescriptor;

void require(bool has_worked, const fs::path& path) {
  if (!has_worked) throw fs::filesystem_error("", path, {errno, std::generic_category()});
}

FileDescriptor created(const fs::path& path) {
  fs::create_directories(path.parent_path());
  FileDescriptor file(::open(path.c_str(), O_CREAT | O_WRONLY | O_CLOEXEC | O_NOFOLLOW, 0666));
  require(file.is_open(), path);
  return file;
}

/// A file must not be replaced between the look at its record and the action on it.
FileDescriptor locked(const fs::path& records) {
  FileDescriptor lock = created(records / "lock");
  while (::flock(lock.number(), LOCK_EX) != 0) require(errno == EINTR, records);
  return lock;
}

void write_record(const fs::path& path, const std::string& text) {
  const FileDescriptor file = created(path);
  require(::write(file.number(), text.data(), text.size()) == std::ssize(text) &&
              ::fsync(file.number()) == 0,
          path);
}

/// A record that is missing is empty.
std::string read_record(const fs::path& path) {
  std::string text;
  std::getline(std::ifstream(path), text, '\0');
  return text;
}

/// The result is empty unless the path is a regular file.
std::string identity_of(const fs::path& file) {
  struct stat status {};
  if (::lstat(file.c_str(), &status) != 0 || !S_ISREG(status.st_mode)) return {};
  return std::to_string(status.st_ino) + "-" + std::to_string(status.st_mtim.tv_sec) + "." +
         std::to_string(status.st_mtim.tv_nsec);
}

std::vector<fs::path> files_below(const fs::path& folder) {
  std::vector<fs::path> files;
  if (!fs::is_directory(fs::symlink_status(folder))) return files;
  for (const auto& entry : fs::recursive_directory_iterator(folder)) {
    if (fs::is_regular_file(entry.symlink_status())) files.push_back(entry.path());
  }
  return files;
}

}  // namespace

JobExports::JobExports(fs::path tenant_folder, std::string job)
    : tenant_folder_(std::move(tenant_folder)),
      records_(tenant_folder_ / engine::job_folders_name / "exports"),
      job_(std::move(job)) {}

fs::path JobExports::replaced(const fs::path& name) const {
  return records_ / job_ / "replaced" / name;
}

/// The job's folder is created, because the records are deleted with it.
void JobExports::publish(const fs::path& draft, const fs::path& name) const {
  fs::create_directories(records_.parent_path() / job_);
  const std::string identity = identity_of(draft);
  write_record(records_ / job_ / "written" / identity, name.string());
  write_record(records_ / "writers" / identity, job_);
  const FileDescriptor lock = locked(records_);
  keep_for_writer(name);
  fs::rename(draft, tenant_folder_ / name);
  fs::remove_all(replaced(name));
}

void JobExports::keep_for_writer(const fs::path& name) const {
  const fs::path file = tenant_folder_ / name;
  const std::string identity = identity_of(file);
  const std::string writer = identity.empty() ? "" : read_record(records_ / "writers" / identity);
  if (writer.empty() || writer.find_first_of("./") != std::string::npos) return;
  if (writer != job_) {
    const fs::path kept = JobExports(tenant_folder_, writer).replaced(name);
    fs::create_directories(kept.parent_path());
    fs::remove_all(kept);
    std::error_code is_elsewhere;  // A folder of exports may be a file system of its own.
    fs::create_hard_link(file, kept, is_elsewhere);
    if (is_elsewhere) {
      fs::copy_file(file, records_ / "copy", fs::copy_options::overwrite_existing);
      fs::rename(records_ / "copy", kept);
    }
  }
  fs::remove(records_ / "writers" / identity);
  fs::remove(records_ / writer / "written" / identity);
}

bool JobExports::has_replaced() const { return !files_below(replaced("")).empty(); }

void JobExports::release() const {
  for (const fs::path& file : files_below(replaced(""))) {
    fs::remove(file);
    fs::create_directory(file);
  }
}

void JobExports::erase() const {
  for (const fs::path& record : files_below(records_ / job_ / "written")) {
    const FileDescriptor lock = locked(records_);
    const fs::path folder = fs::weakly_canonical(tenant_folder_);
    const fs::path file = fs::weakly_canonical(folder / read_record(record));
    const bool is_inside = std::ranges::mismatch(folder, file).in1 == folder.end();
    if (is_inside && identity_of(file) == record.filename()) fs::remove(file);
  }
}

void JobExports::forget() const {
  if (!fs::is_directory(fs::symlink_status(records_)) || !fs::exists(records_ / job_)) return;
  const FileDescriptor lock = locked(records_);
  for (const fs::path& record : files_below(records_ / job_ / "written")) {
    fs::remove(records_ / "writers" / record.filename());
  }
  fs::remove_all(records_ / job_);
}

}  // namespace stepd::exports
