#include "host/executors/plugin_loader/folder_poll.hpp"

#include <sys/stat.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "host/executors/plugin_loader/plugin_file.hpp"

namespace stepd::plugin {

FolderIdentity identity_of(const std::filesystem::path& folder) {
  struct stat status {};
  if (::stat(folder.c_str(), &status) != 0) return {};
  return {status.st_dev, status.st_ino};
}

bool is_vacated(const std::filesystem::path& folder, const FolderIdentity& before) try {
  return identity_of(folder) != before && plugin_files(folder).empty();
} catch (const std::filesystem::filesystem_error&) {
  return true;
}

FolderPoll::FolderPoll(std::filesystem::path folder, std::filesystem::path lock)
    : folder_(std::move(folder)), lock_(std::move(lock)) {
  known_ = take_reading();
}

/// The mark also covers the signature, the lock, and who may write to the folder.
FolderPoll::Mark FolderPoll::mark_of(const std::filesystem::path& file) const {
  Mark mark;
  struct stat status {};
  for (const std::string& each : {file.string(), file.string() + ".sig", lock_.string()}) {
    if (::lstat(each.c_str(), &status) != 0) {
      mark.push_back(errno);
      continue;
    }
    mark.insert(mark.end(),
                {static_cast<std::int64_t>(status.st_ino), status.st_size, status.st_mtim.tv_sec,
                 status.st_mtim.tv_nsec, status.st_ctim.tv_sec, status.st_ctim.tv_nsec});
  }
  if (::stat(folder_.c_str(), &status) == 0)
    mark.insert(mark.end(), {status.st_mode, status.st_uid, status.st_gid});
  return mark;
}

FolderPoll::Reading FolderPoll::take_reading() const try {
  Reading reading{.identity = identity_of(folder_)};
  for (const auto& file : plugin_files(folder_)) reading.files.emplace(file, mark_of(file));
  if (!known_.files.empty() && is_vacated(folder_, known_.identity)) {
    reading.trouble =
        "was replaced by one without plugins, as when a share is unmounted; its plugins stay "
        "loaded: mount it again, or restart to withdraw them";
  }
  return reading;
} catch (const std::filesystem::filesystem_error& error) {
  return {.trouble = "cannot be read: " + error.code().message() +
                     "; its plugins stay loaded: make it readable, or mount it again"};
}

FolderPoll::Changes FolderPoll::read() {
  const Reading before = std::exchange(last_, take_reading());
  if (!last_.trouble.empty()) {
    for (auto& [file, mark] : known_.files) mark.clear();
    if (before.trouble != last_.trouble || known_.trouble == last_.trouble) return {};
    known_.trouble = last_.trouble;
    return {.trouble = last_.trouble};
  }
  known_.trouble.clear();
  known_.identity = last_.identity;
  Changes changes;
  if (!before.trouble.empty()) return changes;
  for (const auto& [file, mark] : known_.files) {
    if (!last_.files.contains(file) && !before.files.contains(file)) changes.files.push_back(file);
  }
  for (const auto& [file, mark] : last_.files) {
    const auto has_it = [&file = file, &mark = mark](const Reading& reading) {
      const auto found = reading.files.find(file);
      return found != reading.files.end() && found->second == mark;
    };
    if (has_it(before) && !has_it(known_)) changes.files.push_back(file);
  }
  return changes;
}

void FolderPoll::note(const std::filesystem::path& file) {
  if (folder_ / file.filename() != file) return;
  std::error_code unknown;
  if (std::filesystem::exists(std::filesystem::symlink_status(file, unknown))) {
    known_.files.insert_or_assign(file, mark_of(file));
    known_.identity = identity_of(folder_);
  } else if (is_gone(file) && !is_vacated(folder_, known_.identity)) {
    known_.files.erase(file);
  }
}

}  // namespace stepd::plugin
