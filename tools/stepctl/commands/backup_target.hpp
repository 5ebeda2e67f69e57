#pragma once

#include <filesystem>

#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// The folder of scheduled backups. Nobody watches these, so a share that is not mounted must not
/// send them to the disk below its mount point.
class BackupFolder final {
 public:
  /// Throws std::runtime_error if the folder is missing.
  explicit BackupFolder(std::filesystem::path folder);

  /// Throws std::runtime_error if the folder's mount is gone, or one that /etc/fstab lists.
  void require_mounted() const;

 private:
  std::filesystem::path folder_;
  std::filesystem::path first_mount_;
};

/// Throws std::runtime_error with the remedy unless the folder exists.
void require_backup_folder(const std::filesystem::path& folder);

/// Prints a warning if the backup is a file on the same device as the daemon's store. Only a daemon
/// at a Unix socket is known to run on this machine.
void warn_if_beside_store(const Session& session, const std::filesystem::path& backup);

}  // namespace stepd::stepctl
