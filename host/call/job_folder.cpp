#include "host/call/job_folder.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <system_error>

#include "host/model/job_files.hpp"

namespace stepd::plugin {
namespace {

/// Gives a file or folder its parent's access control list, which it lacks if it was moved there.
/// Returns whether it has, which also changes the mode.
bool inherit_access_list(const std::filesystem::path& path, bool is_folder) {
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

}  // namespace

/// An undo works in the folder of the job that it undoes.
std::filesystem::path job_folder_of(const std::filesystem::path& root,
                                    const engine::CallRequest& call) {
  if (root.empty() || call.tenant == "." || call.tenant == "..") return {};
  engine::JobId first = call.first_job != engine::JobId{} ? call.first_job : call.outermost;
  if (first == engine::JobId{}) first = call.executed_in.value_or(call.id.job);
  return root / call.tenant / engine::job_folders_name / engine::to_text(first);
}

JobFolder create_job_folder(const std::filesystem::path& folder) {
  if (folder.empty()) {
    return {.trouble =
                "no folder is configured for files: set files at the top of stepd's configuration"};
  }
  const std::filesystem::path jobs = folder.parent_path();
  for (const std::filesystem::path& each : {jobs.parent_path(), jobs, folder}) {
    if (::mkdir(each.c_str(), S_IRWXU | S_IRWXG) == 0 || errno == EEXIST) continue;
    const std::string cause = std::generic_category().message(errno);
    return {.trouble = "cannot create " + each.string() + ": " + cause +
                       "; mount stepd's files folder there, and let this user enter it"};
  }
  return {.path = folder.string()};
}

void share_contents(const std::filesystem::path& folder) {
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

}  // namespace stepd::plugin
