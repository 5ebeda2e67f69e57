#include "tools/stepctl/deploy/staged_build.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <set>
#include <system_error>
#include <utility>

#include "base/linkage/library_search.hpp"
#include "tools/stepctl/client/client.hpp"
#include "tools/stepctl/commands/job_input.hpp"

namespace stepd::stepctl {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view replaced_files_name = "replaced";

[[noreturn]] void fail_on_path(const fs::path& path, int error) {
  throw std::system_error(error, std::generic_category(), path.string());
}

std::string build_file_content(const fs::path& file) {
  constexpr std::uintmax_t bytes_max = std::uintmax_t{2} << 30U;
  std::error_code error;
  const std::uintmax_t size = fs::file_size(file, error);
  if (!error && size > bytes_max) error = std::make_error_code(std::errc::file_too_large);
  if (!error) {
    std::string bytes(size, '\0');
    std::ifstream in(file, std::ios::binary);
    if (in.read(bytes.data(), static_cast<std::streamsize>(size))) return bytes;
    error.assign(in.is_open() ? EIO : errno, std::generic_category());
  }
  throw CannotRead("cannot read " + file.string() + ": " + error.message() +
                   "; give the .so file of a finished build");
}

void sync_path(const fs::path& path) {
  const int opened = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (opened < 0) fail_on_path(path, errno);
  const int error = ::fsync(opened) == 0 ? 0 : errno;
  ::close(opened);
  if (error != 0) fail_on_path(path, error);
}

/// If there is no source, the target is removed too.
void move_or_remove(const fs::path& source, const fs::path& target) {
  if (fs::exists(fs::symlink_status(source))) {
    fs::rename(source, target);
  } else {
    fs::remove(target);
  }
}

}  // namespace

BuildFiles read_build(const fs::path& plugin) {
  std::string bytes = build_file_content(plugin);
  if (const std::string marker = plugin.string() + ".linking"; fs::exists(marker)) {
    throw CannotRead("the build of " + plugin.string() + " is running or has failed, as " + marker +
                     " exists: finish the build first");
  }
  linkage::Libraries libraries = linkage::find_libraries(plugin);
  const fs::path folder = fs::canonical(plugin).parent_path();
  BuildFiles build{.root = folder, .has_libraries = !libraries.brought.empty()};
  std::ptrdiff_t levels = 0;
  for (const linkage::Library& library : libraries.brought) {
    levels = std::max(levels, std::count(library.place.begin(), library.place.end(), ".."));
  }
  for (; levels > 0; --levels) build.root = build.root.parent_path();
  const auto add = [&](const fs::path& place, std::string content, const fs::path& signature) {
    fs::path path = (folder / place).lexically_normal().lexically_relative(build.root);
    build.contents[path] = std::move(content);
    if (fs::exists(signature))
      build.contents[path.string() + ".sig"] = build_file_content(signature);
    return path;
  };
  build.plugin = add(plugin.filename(), std::move(bytes), linkage::signature_of_library(plugin));
  for (linkage::Library& library : libraries.brought) {
    add(library.place, std::move(library.bytes), linkage::signature_of_library(library.source));
  }
  return build;
}

StagedBuild::StagedBuild(fs::path staging)
    : staging_(std::move(staging)),
      plugins_(staging_.parent_path()),
      own_(staging_ / random_id()),
      lock_(::open(plugins_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {
  if (lock_ < 0) fail_on_path(plugins_, errno);
  struct stat folder {};
  if (::flock(lock_, LOCK_EX) != 0 || ::fstat(lock_, &folder) != 0) {
    const int error = errno;
    ::close(lock_);
    fail_on_path(plugins_, error);
  }
  // The daemon must be able to read the copies, and refuses those that others can write.
  ::umask(S_IWGRP | S_IWOTH);
  if (::geteuid() != 0) return;
  ::setfsgid(folder.st_gid);
  ::setfsuid(folder.st_uid);
}

StagedBuild::~StagedBuild() {
  try {
    remove_unused();
  } catch (const fs::filesystem_error&) {  // NOLINT(bugprone-empty-catch)
    // The next deploy removes what is left.
  }
  ::close(lock_);
}

void StagedBuild::remove_unused() const {
  std::set<fs::path> used;
  for (const auto& entry : fs::directory_iterator(plugins_)) {
    if (!entry.is_symlink()) continue;
    for (const fs::path& part : fs::read_symlink(entry.path())) used.insert(part);
  }
  fs::remove_all(own_ / replaced_files_name);
  for (const auto& entry : fs::directory_iterator(staging_)) {
    if (!used.contains(entry.path().filename())) fs::remove_all(entry.path());
  }
  if (fs::is_empty(staging_)) fs::remove(staging_);
}

fs::path StagedBuild::write(const BuildFiles& build) {
  fs::path root = own_ / "files";
  for (const auto& [path, content] : build.contents) {
    fs::create_directories((root / path).parent_path());
    std::ofstream out(root / path, std::ios::binary);
    if (!(out << content).flush()) fail_on_path(root / path, errno);
  }
  for (const auto& entry : fs::recursive_directory_iterator(own_)) sync_path(entry.path());
  for (const fs::path& folder : {own_, staging_, plugins_}) sync_path(folder);
  return root;
}

void StagedBuild::install(const BuildFiles& build, const fs::path& name) {
  const fs::path copy = own_ / "files" / build.plugin;
  const fs::path signature = name.string() + ".sig";
  fs::create_directory(own_ / replaced_files_name);
  for (const fs::path& each : {signature, name}) {
    if (!fs::exists(fs::symlink_status(plugins_ / each))) continue;
    const fs::path kept = own_ / replaced_files_name / each;
    fs::copy(plugins_ / each, kept, fs::copy_options::copy_symlinks);
    if (!fs::is_symlink(kept)) sync_path(kept);
  }
  const fs::path next = build.has_libraries ? own_ / "link" : copy;
  if (build.has_libraries) fs::create_symlink(copy.lexically_relative(plugins_), next);
  replaced_ = {signature, name};
  move_or_remove(copy.string() + ".sig", plugins_ / signature);
  fs::rename(next, plugins_ / name);
  sync_path(plugins_);
}

void StagedBuild::revert() {
  for (const fs::path& name : std::exchange(replaced_, {})) {
    move_or_remove(own_ / replaced_files_name / name, plugins_ / name);
  }
  sync_path(plugins_);
}

}  // namespace stepd::stepctl
