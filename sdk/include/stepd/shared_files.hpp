/// Keeps a job's files open to stepd and to the group of `files_groups` (J22). It needs Linux.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <filesystem>
#include <system_error>

namespace stepd::detail {

/// Says whether new files in the folder get an access control list, as `files_groups` arranges.
[[nodiscard]] inline bool is_shared(const std::filesystem::path& folder) {
  return ::lgetxattr(folder.c_str(), "system.posix_acl_default", nullptr, 0) > 0;
}

/// Gives a file or folder its parent's access control list, which it lacks if it was moved there.
/// Returns whether it has, which also changes the mode.
inline bool inherit_access_list(const std::filesystem::path& path, bool is_folder) {
  constexpr const char* own = "system.posix_acl_access";
  constexpr const char* inherited = "system.posix_acl_default";
  if (::lgetxattr(path.c_str(), own, nullptr, 0) >= 0) return false;
  std::array<char, 4096> list{};
  const ssize_t size = ::lgetxattr(path.parent_path().c_str(), inherited, list.data(), list.size());
  const auto set = [&](const char* attribute) {
    return ::lsetxattr(path.c_str(), attribute, list.data(), static_cast<std::size_t>(size), 0) ==
           0;
  };
  return size > 0 && (!is_folder || set(inherited)) && set(own);
}

/// Gives the group class access to all that this user owns in the folder. An explicit mode, as of
/// `mkdtemp`, masks the entries that the folder's access control list has for stepd and the group.
inline void share_contents(const std::filesystem::path& folder) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator
           next(folder, std::filesystem::directory_options::skip_permission_denied, error),
       end;
       !error && next != end; next.increment(error)) {
    struct stat facts {};
    if (::lstat(next->path().c_str(), &facts) != 0 || facts.st_uid != ::geteuid()) continue;
    const mode_t wanted = S_ISDIR(facts.st_mode) ? S_IRWXG : S_IRGRP;
    if (S_ISLNK(facts.st_mode)) continue;
    const bool was_moved = inherit_access_list(next->path(), S_ISDIR(facts.st_mode));
    if (!was_moved && (facts.st_mode & wanted) == wanted) continue;
    ::fchmodat(AT_FDCWD, next->path().c_str(), facts.st_mode | wanted, AT_SYMLINK_NOFOLLOW);
  }
}

}  // namespace stepd::detail
