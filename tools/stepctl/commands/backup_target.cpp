#include "tools/stepctl/commands/backup_target.hpp"

#include <mntent.h>
#include <sys/stat.h>

#include <array>
#include <memory>
#include <utility>

#include "tools/stepctl/client/response.hpp"

namespace stepd::stepctl {
namespace {

namespace fs = std::filesystem;

constexpr const char* current_mounts = "/proc/self/mounts";

bool lies_in(const fs::path& inner, const fs::path& outer) {
  return (inner / "").native().starts_with((outer / "").native());
}

/// Returns the innermost mount point above the folder that a table in the format of fstab(5) has.
fs::path mount_point_in(const char* table, const fs::path& folder) {
  const std::unique_ptr<FILE, int (*)(FILE*)> entries(::setmntent(table, "re"), ::endmntent);
  fs::path innermost = "/";
  std::array<char, 16384> line{};
  mntent entry{};
  while (entries && ::getmntent_r(entries.get(), &entry, line.data(), line.size()) != nullptr) {
    const fs::path point = entry.mnt_dir;
    if (lies_in(folder, point) && lies_in(point, innermost)) innermost = point;
  }
  return innermost;
}

}  // namespace

void require_backup_folder(const fs::path& folder) {
  if (fs::is_directory(folder)) return;
  throw std::runtime_error(folder.string() + " is not a folder: mount or create it");
}

BackupFolder::BackupFolder(fs::path folder) : folder_(std::move(folder)) {
  require_backup_folder(folder_);
  folder_ = fs::canonical(folder_);
  first_mount_ = mount_point_in(current_mounts, folder_);
}

void BackupFolder::require_mounted() const {
  // A look into the folder makes an automounter mount it.
  std::error_code unreadable;
  const fs::directory_iterator look(folder_, unreadable);
  const fs::path current = mount_point_in(current_mounts, folder_);
  for (const fs::path& expected : {first_mount_, mount_point_in("/etc/fstab", folder_)}) {
    if (lies_in(current, expected)) continue;
    throw std::runtime_error(expected.string() + " is not mounted, so no backup is written to " +
                             folder_.string() + ": mount it");
  }
}

void warn_if_beside_store(const Session& session, const fs::path& backup) try {
  struct stat file {};
  if (session.client.address().kind != Address::Kind::unix_socket ||
      ::stat(backup.c_str(), &file) != 0 || !S_ISREG(file.st_mode)) {
    return;
  }
  const auto status = response_in<api::Status>(session.client.get("/v1/status"));
  const std::string place = status ? status->storage.place : "";
  struct stat store {};
  if (::stat(place.c_str(), &store) != 0 || store.st_dev != file.st_dev) return;
  session.output.note(
      "warning: the backup is on the same device as the store, and would be lost with it: copy it "
      "to another machine\n");
} catch (const std::runtime_error&) {
  return;  // The backup is complete, even if stepd has stopped since.
}

}  // namespace stepd::stepctl
