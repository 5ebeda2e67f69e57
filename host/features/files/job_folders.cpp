#include "host/features/files/job_folders.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <functional>
#include <stdexcept>
#include <system_error>

#include "base/system/durable_files.hpp"
#include "host/config/log.hpp"
#include "host/features/backup/remembered_store.hpp"
#include "host/features/files/file_plugins.hpp"
#include "host/features/files/files_groups.hpp"
#include "host/features/files/shared_folder.hpp"
#include "model/job_files.hpp"
#include "model/tags.hpp"
#include "storage/exports/job_exports.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;
using exports::JobExports;

std::string tenant_of_folder(const fs::path& folder) {
  return folder.parent_path().parent_path().filename().string();
}

/// Only `TENANT/stepd-jobs/ID` is a job's folder, and not if `stepd-jobs` is a symbolic link.
/// `error` is set if `stepd-jobs` cannot be examined.
bool is_job_folder(const fs::path& folder, std::error_code& error) {
  return folder.parent_path().filename() == engine::job_folders_name &&
         engine::parse_job_id(folder.filename().string()) &&
         fs::is_directory(fs::symlink_status(folder.parent_path(), error));
}

storage::JobSearch search_from_first(const fs::path& folder) {
  return {.filter = {.tenant = tenant_of_folder(folder)},
          .from = engine::parse_job_id(folder.filename().string()).value_or(engine::JobId{}),
          .limit = 1,
          .examined_max = 1000};
}

/// A folder that is missing or unreadable, such as `lost+found`, counts as empty.
std::vector<fs::path> entries_in(const fs::path& folder) {
  std::error_code unreadable;
  return {fs::directory_iterator(folder, unreadable), fs::directory_iterator()};
}

/// A program may leave read-only folders, as Go does in its module cache. No link is followed.
void make_writable(const fs::path& folder) {
  std::error_code error;
  const auto unlock = [&error](const fs::path& path) {
    const fs::file_status status = fs::symlink_status(path, error);
    if (!fs::is_directory(status)) return false;
    const auto mode = static_cast<mode_t>(status.permissions() | fs::perms::owner_all);
    ::fchmodat(AT_FDCWD, path.c_str(), mode, AT_SYMLINK_NOFOLLOW);
    return true;
  };
  if (!unlock(folder)) return;
  for (fs::recursive_directory_iterator next(folder, error), end; !error && next != end;
       next.increment(error)) {
    unlock(next->path());
  }
}

/// `remove_all` deletes a symbolic link, and does not follow it.
std::error_code delete_folder(const fs::path& folder) {
  std::error_code error;
  fs::remove_all(folder, error);
  if (!error) return error;
  make_writable(folder);
  fs::remove_all(folder, error);  // Another host may have been deleting it too.
  return error == std::errc::no_such_file_or_directory ? std::error_code() : error;
}

JobExports exports_of(const fs::path& folder) {
  return {folder.parent_path().parent_path(), folder.filename().string()};
}

/// Returns why the action on the exports of the folder's job has failed, or nothing.
template <class Action>
std::string on_exports(const fs::path& folder, const Action& action) try {
  std::invoke(action, exports_of(folder));
  return {};
} catch (const fs::filesystem_error& error) {
  return "cannot delete " + error.path1().string() + ": " + error.code().message() +
         "; correct that, or delete it by hand";
}

/// Returns why the folder may still exist, or nothing. Without the tenant's folder nothing is
/// known, because its disk may not be mounted.
std::string delete_claimed(const fs::path& folder) {
  std::error_code error;
  if (is_job_folder(folder, error)) {
    if (std::string failure = on_exports(folder, &JobExports::forget); !failure.empty())
      return failure;
    error = delete_folder(folder);
  }
  if (!error) return {};
  const std::string failure = "cannot delete " + folder.string() + ": ";
  if (error != std::errc::no_such_file_or_directory) {
    return failure + error.message() + "; correct that, or delete it by hand";
  }
  const fs::path own = folder.parent_path().parent_path();
  const fs::directory_iterator listing(own, error);
  if (!error) return {};
  return failure + own.string() + ": " + error.message() + "; mount or create that folder";
}

}  // namespace

JobFolders::JobFolders(Parts parts)
    : at_(parts), file_(claimed_folders_file(at_.config.snapshot()->state_dir)) {
  const auto config = at_.config.snapshot();
  if (config->files.empty() && !files_root(*config).empty()) {
    // A call that needs the folder reports why it is missing.
    ::mkdir(files_root(*config).c_str(), S_IRWXU);
  }
  open_files_to_groups(*config);
  std::ifstream file(file_);
  for (std::string line; std::getline(file, line);) claims_.emplace(line);
}

void JobFolders::start() {
  if (at_.member != nullptr) {
    write_host_markers(*at_.config.snapshot(), at_.host.lineage(), at_.member->membership());
  }
  thread_.start([this] { return sweep(); });
}

void JobFolders::stop() {
  is_ending_ = true;
  thread_.request_stop();
}

/// It comes several times within the retention, so that each folder is claimed in time.
engine::Duration JobFolders::sweep() {
  const auto config = at_.config.snapshot();
  if (files_folders(*config).empty() && claims().empty()) return std::chrono::years(1);
  if (at_.member != nullptr) {
    write_host_markers(*config, at_.host.lineage(), at_.member->membership());
  }
  claim({});
  try {
    release_replaced_exports();
    const std::string trouble = delete_unused({});
    if (!trouble.empty()) log::warn("files of a job not deleted" + log::field("reason", trouble));
  } catch (const storage::StoreError& error) {
    log::warn("files of jobs not checked" + log::field("reason", error.what()));
  }
  return std::min<engine::Duration>(engine::Duration(at_.retention.jobs_kept()) / 4,
                                    std::chrono::minutes(30));
}

/// A job that has not succeeded keeps them, because it may be resumed.
void JobFolders::release_replaced_exports() const {
  for (const fs::path& folder : claims()) {
    if (is_ending_) return;
    static_cast<void>(on_exports(folder, [&](const JobExports& exports) {
      if (exports.has_replaced() && has_succeeded(folder)) exports.release();
    }));
  }
}

void JobFolders::claim(std::string_view tenant) try {
  const Folders known = claims();
  Folders added;
  for (const auto& [root, writers] : files_folders(*at_.config.snapshot())) {
    for (const fs::path& own : tenant.empty() ? entries_in(root) : std::vector{root / tenant}) {
      for (const fs::path& folder : entries_in(own / engine::job_folders_name)) {
        std::error_code unreadable;
        if (is_ending_ || known.contains(folder) || !is_job_folder(folder, unreadable)) continue;
        if (is_in_use(folder)) added.insert(folder);
      }
    }
  }
  change_claims(added, {});
} catch (const std::runtime_error& error) {
  log::warn("files of jobs not checked" + log::field("reason", error.what()));
}

/// A folder that cannot be examined is claimed too, so that its deletion reports the error.
void JobFolders::claim_jobs(const std::string& tenant, const FirstIds& ids) {
  Folders added;
  for (const auto& [root, writers] : files_folders(*at_.config.snapshot())) {
    for (const engine::JobId id : ids) {
      const fs::path folder = root / tenant / engine::job_folders_name / to_text(id);
      std::error_code error;
      if (fs::symlink_status(folder, error).type() != fs::file_type::not_found)
        added.insert(folder);
    }
  }
  change_claims(added, {});
}

std::string JobFolders::erase_exports(const std::string& tenant, const FirstIds& ids) {
  for (const auto& [root, writers] : files_folders(*at_.config.snapshot())) {
    for (const engine::JobId id : ids) {
      const fs::path folder = root / tenant / engine::job_folders_name / to_text(id);
      std::error_code unreadable;  // The deletion of the folder reports this.
      if (!is_job_folder(folder, unreadable)) continue;
      if (std::string failure = on_exports(folder, &JobExports::erase); !failure.empty())
        return failure;
    }
  }
  return {};
}

std::string JobFolders::delete_jobs(const std::string& tenant, const FirstIds& ids) {
  Folders claimed = claims();
  std::erase_if(claimed, [&](const fs::path& folder) {
    const auto first = engine::parse_job_id(folder.filename().string());
    return !first || !ids.contains(*first);
  });
  return delete_among(claimed, tenant);
}

std::string JobFolders::delete_unused(std::string_view tenant) {
  return delete_among(claims(), tenant);
}

std::string JobFolders::delete_among(const Folders& claimed, std::string_view tenant) {
  std::string trouble;
  Folders deleted;
  for (const fs::path& folder : claimed) {
    if (is_ending_) break;
    if (!tenant.empty() && tenant_of_folder(folder) != tenant) continue;
    if (is_in_use(folder)) continue;
    if (const std::string failure = delete_claimed(folder); !failure.empty()) {
      trouble = failure;
    } else {
      deleted.insert(folder);
    }
  }
  change_claims({}, deleted);
  return trouble;
}

/// The first job is looked up first: once it is gone, its resumes are all on record. An undo need
/// not be looked up, because the job that it undoes stays until it has settled (D5).
bool JobFolders::is_in_use(const fs::path& folder) const {
  if (!first_job_of(folder).lines.empty()) return true;
  const storage::FoundJobs later = latest_resume_of(folder);
  return !later.lines.empty() || later.looked_to;
}

bool JobFolders::has_succeeded(const fs::path& folder) const {
  storage::FoundJobs last = latest_resume_of(folder);
  if (last.lines.empty() && !last.looked_to) last = first_job_of(folder);
  return !last.lines.empty() && last.lines.front().head.word == engine::JobWord::succeeded;
}

storage::FoundJobs JobFolders::first_job_of(const fs::path& folder) const {
  storage::JobSearch search = search_from_first(folder);
  search.before = engine::JobId{search.from.value + 1};
  return at_.host.reader().search(search);
}

storage::FoundJobs JobFolders::latest_resume_of(const fs::path& folder) const {
  storage::JobSearch search = search_from_first(folder);
  search.tags = {engine::tag_text(engine::first_id_tag, to_text(search.from))};
  return at_.host.reader().search(search);
}

JobFolders::Folders JobFolders::claims() const {
  const std::scoped_lock lock(mutex_);
  return claims_;
}

/// The claims in memory still count if the disk is full, where deleting helps most.
void JobFolders::change_claims(const Folders& added, const Folders& dropped) try {
  if (added.empty() && dropped.empty()) return;
  const std::scoped_lock lock(mutex_);
  claims_.insert(added.begin(), added.end());
  for (const fs::path& folder : dropped) claims_.erase(folder);
  std::string lines;
  for (const fs::path& folder : claims_) lines.append(folder.string()).append("\n");
  system::replace_file(file_, lines);
} catch (const std::system_error& error) {
  log::warn("list of job folders not saved" + log::field("reason", error.what()));
}

std::vector<http::Finding> JobFolders::findings() const try {
  if (at_.member == nullptr || at_.host.health().store_away) return {};
  return check_host_markers(*at_.config.snapshot(), at_.host.lineage(), at_.member->membership(),
                            at_.member->hosts());
} catch (const storage::StoreError&) {
  return {};  // The check of the store reports why it cannot be read.
}

}  // namespace stepd::daemon
