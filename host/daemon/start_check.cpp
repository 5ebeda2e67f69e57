#include "host/daemon/start_check.hpp"

#include <linux/magic.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>

#include "base/http/listener.hpp"
#include "host/executors/plugin_process/plugin_program.hpp"
#include "host/features/doctor/integrity/copy_check.hpp"
#include "storage/move/move_jobs.hpp"
#include "storage/sqlite/folder_lock.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"
#include "storage/store.hpp"

namespace stepd::daemon {

namespace {

namespace fs = std::filesystem;

/// Returns the folder, or else the nearest one above it that exists.
fs::path existing_part(fs::path folder) {
  std::error_code unseen;  // what cannot be looked at is looked for further up
  while (!fs::exists(folder, unseen) && folder.has_relative_path()) folder = folder.parent_path();
  return folder;
}

bool is_on_nfs(const fs::path& folder) {
  struct statfs system {};
  return ::statfs(existing_part(folder).c_str(), &system) == 0 && system.f_type == NFS_SUPER_MAGIC;
}

/// Why files cannot be made there, or the folder itself cannot; empty: they can.
std::string fault_of_folder(const fs::path& wanted) {
  const fs::path folder = existing_part(wanted);
  std::error_code unseen;
  const int error = !fs::is_directory(folder, unseen)            ? ENOTDIR
                    : ::access(folder.c_str(), W_OK | X_OK) != 0 ? errno
                                                                 : 0;
  return error == 0 ? "" : folder.string() + ": " + std::generic_category().message(error);
}

/// As the package's first start leaves it.
bool is_unused_sqlite_store(const fs::path& folder) {
  try {
    storage::require_usable(folder, true);
    storage::SqliteReader reader(folder, 1);
    const auto subscriptions = reader.subscriptions();
    return reader.page({}, {}, 1).empty() && reader.tenants({}, 2).size() == 1 &&
           reader.messages({.tenant = "default"}, {}, 1).empty() &&
           reader.events({.tenant = "default"}, {}, 1).empty() &&
           reader.definitions_revision() == 0 &&
           std::ranges::all_of(subscriptions, &engine::Subscription::by_plugin);
  } catch (const storage::StoreError&) {
    return false;
  }
}

/// Why a host on PostgreSQL would leave the jobs of this folder behind; empty: it would not.
std::string fault_of_jobs_left(const fs::path& folder) {
  if (!fs::exists(storage::sqlite_file(folder))) return {};
  if (storage::moved_folder(folder) || is_unused_sqlite_store(folder)) return {};
  return storage::sqlite_file(folder).string() +
         " holds a SQLite store, which would be left behind; move it with stepd --move-jobs URL, "
         "or choose another folder (--state-dir)";
}

void look_at_state(const Config& config, bool is_moved, std::vector<ConfigProblem>& problems) {
  const auto note = [&problems](const std::string& message) {
    problems.push_back({.place = "state_dir", .key = {}, .message = message});
  };
  const auto& folder = config.state_dir;
  if (const auto fault = fault_of_folder(folder); !fault.empty()) {
    return note("the state folder " + folder.string() + " cannot be written (" + fault +
                "); make it, or choose another (--state-dir)");
  }
  for (const char* name : {"stepd.lock", "stepd.db", "access.db", "crash"}) {
    const auto file = folder / name;
    std::error_code absent;
    if (!fs::exists(file, absent)) continue;
    const bool usable = fs::is_regular_file(file) && ::access(file.c_str(), R_OK | W_OK) == 0;
    if (!usable) {
      return note(file.string() +
                  " is not a file that this user can write; change its owner to the user that "
                  "stepd runs as, or choose another folder (--state-dir)");
    }
  }
  try {
    if (!config.store.url.empty()) {
      if (const auto fault = fault_of_jobs_left(folder); !fault.empty()) note(fault);
      return;
    }
    if (is_on_nfs(folder)) {
      return note("the state folder " + folder.string() +
                  " is on NFS, where SQLite can lose jobs; choose a folder on a local disk "
                  "(--state-dir), move any jobs there, and then run stepd --moved");
    }
    storage::require_usable(folder, is_moved);
    if (!is_moved && fs::exists(storage::sqlite_file(folder))) check_pages_if_copied(folder);
    if (fs::exists(storage::access_file(folder))) {
      const storage::SqliteAccess opened(folder, storage::sqlite::Database::Access::read);
    }
  } catch (const storage::StoreError& error) {
    // Without room the daemon starts all the same, and waits.
    if (error.kind != storage::StoreError::Kind::full) note(error.what());
  }
}

void look_at_addresses(const Config& config, std::vector<ConfigProblem>& problems) {
  const auto note = [&problems](const std::string& message) {
    problems.push_back({.place = "listen", .key = {}, .message = message});
  };
  std::vector<std::string> addresses = config.listen;
  if (!config.listen_dtm.empty()) addresses.push_back(config.listen_dtm);
  if (!config.listen_dtm_grpc.empty()) addresses.push_back(config.listen_dtm_grpc);
  if (!config.webhooks.listen.empty()) addresses.push_back(config.webhooks.listen);
  for (const auto& text : addresses) {
    const auto address = http::parse_listen_address(text, http::Carries::no_tokens);
    if (address.is_unix()) {
      const auto fault = fault_of_folder(fs::absolute(address.path).parent_path());
      if (!fault.empty()) note("cannot listen on " + text + ": " + fault);
      if (!fault.empty()) continue;
    }
    try {
      http::try_listen_address(address);
    } catch (const http::ListenError& error) {
      // Looked at only here: a look takes the lock for a moment, and a stepd that starts just then
      // would be told that its folder is in use.
      const bool by_stepd =
          error.is_taken && storage::sqlite::FolderLock::is_held(config.state_dir);
      if (!by_stepd) note(error.what());
    }
  }
}

void look_at_program(std::vector<ConfigProblem>& problems) {
  try {
    const auto program = contained::plugin_program(fs::read_symlink("/proc/self/exe"));
    (void)contained::open_program(program.string());
  } catch (const std::system_error& error) {
    problems.push_back({.place = "stepd", .key = {}, .message = error.what()});
  }
}

}  // namespace

std::vector<ConfigProblem> obstacles(const Config& config, bool is_moved) {
  std::vector<ConfigProblem> problems;
  look_at_state(config, is_moved, problems);
  look_at_addresses(config, problems);
  look_at_program(problems);
  return problems;
}

}  // namespace stepd::daemon
