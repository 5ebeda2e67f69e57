#include "host/features/backup/remembered_store.hpp"

#include <boost/json.hpp>
#include <fstream>
#include <optional>
#include <string>
#include <system_error>

#include "base/system/durable_files.hpp"
#include "host/config/log.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/server_check.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;

struct RememberedStore {
  engine::StoreName lineage{};
  std::string place{};  // for messages only
  friend bool operator==(const RememberedStore&, const RememberedStore&) = default;
};

fs::path file_in(const fs::path& state_dir) { return state_dir / "store.json"; }

std::string place_of(const Config& config) {
  if (config.store.url.empty()) return storage::sqlite_file(config.state_dir).string();
  return "PostgreSQL at " + storage::postgres::describe(config.store.url);
}

[[noreturn]] void refuse(const Config& config, const std::string& fact) {
  throw storage::StoreError(storage::StoreError::Kind::broken,
                            fact +
                                ". To go on with the store that is configured now, run `stepd "
                                "--forget-store --state-dir " +
                                config.state_dir.string() + "` once");
}

std::optional<RememberedStore> remembered(const Config& config) {
  std::ifstream file(file_in(config.state_dir));
  if (!file) return std::nullopt;
  try {
    const boost::json::value fields = boost::json::parse(file);
    return RememberedStore{{std::stoull(std::string(fields.at("lineage").as_string()))},
                           std::string(fields.at("place").as_string())};
  } catch (const std::exception&) {
    refuse(config, file_in(config.state_dir).string() + " is damaged");
  }
}

bool has_content(const fs::path& file) {
  std::error_code absent;
  return fs::file_size(file, absent) != 0 && !absent;
}

/// Returns a file that is only written after `stepd.db`, if that is missing or empty. Released
/// versions wrote no `store.json`.
std::optional<fs::path> witness_of_lost_file(const fs::path& state_dir) {
  const fs::path file = storage::sqlite_file(state_dir);
  if (has_content(file)) return std::nullopt;
  for (const fs::path& other : {storage::access_file(state_dir), fs::path(file) += "-wal"}) {
    if (has_content(other)) return other;
  }
  return std::nullopt;
}

void require_file_present(const Config& config) {
  const fs::path& folder = config.state_dir;
  if (has_content(storage::sqlite_file(folder))) return;
  if (std::error_code unknown; fs::exists(restore_folder(folder), unknown)) {
    refuse(config, "a restore into " + folder.string() +
                       " has not finished: run `stepd --restore FILE` again");
  }
  if (remembered(config)) return require_remembered_store(config, {});
  if (const auto witness = witness_of_lost_file(folder)) {
    refuse(config, place_of(config) + " is missing or empty, but " + witness->string() +
                       " shows that this state folder had a store: put the file back, or restore a "
                       "backup");
  }
}

void write_memory(const fs::path& state_dir, const RememberedStore& store) {
  const boost::json::object fields{{"lineage", std::to_string(store.lineage.value)},
                                   {"place", store.place}};
  system::replace_file(file_in(state_dir), boost::json::serialize(fields) + "\n");
}

}  // namespace

void require_store_present(const Config& config) {
  if (config.store.url.empty()) return require_file_present(config);
  if (!remembered(config)) return;
  storage::postgres::Connection connection({.url = config.store.url});
  storage::postgres::require_fit_server(connection, true);
  const auto store = storage::postgres::find_store(connection);
  require_remembered_store(config, store ? store->lineage : engine::StoreName{});
}

void require_jobs(const fs::path& state_dir) {
  if (has_content(storage::sqlite_file(state_dir))) return;
  throw std::runtime_error("there are no jobs in " + state_dir.string() +
                           "; name the folder that has them (--state-dir)");
}

void require_remembered_store(const Config& config, engine::StoreName lineage) {
  const auto known = remembered(config);
  if (!known || known->lineage == lineage || known->lineage == engine::StoreName{}) return;
  refuse(config, place_of(config) +
                     (lineage == engine::StoreName{} ? " holds no jobs" : " holds another store") +
                     ", but this state folder has worked with a store in " + known->place +
                     ". Its jobs would be left behind and their keys accepted again: " +
                     (config.store.url.empty() ? "put the file back"
                                               : "correct the store's URL or search path") +
                     ", or restore a backup");
}

void remember_store(const Config& config, engine::StoreName lineage) try {
  const RememberedStore store{lineage, place_of(config)};
  if (remembered(config) != store) write_memory(config.state_dir, store);
} catch (const std::runtime_error& error) {
  log::warn("store not remembered" + log::field("reason", error.what()));
}

fs::path claimed_folders_file(const fs::path& state_dir) { return state_dir / "job-folders"; }

bool forget_store(const fs::path& state_dir) {
  fs::remove(claimed_folders_file(state_dir));
  if (witness_of_lost_file(state_dir)) {
    write_memory(state_dir, {});  // The lineage zero accepts any store.
    return true;
  }
  const bool has_removed = fs::remove(file_in(state_dir));
  if (has_removed) system::sync_to_disk(state_dir);
  return has_removed;
}

fs::path restore_folder(const fs::path& state_dir) { return state_dir / ".stepd-restore"; }

void clear_restore(const fs::path& state_dir) {
  if (!fs::exists(restore_folder(state_dir))) return;
  if (!fs::exists(storage::sqlite_file(state_dir))) {
    fs::remove_all(state_dir / "modules");
    fs::remove(storage::access_file(state_dir));
  }
  system::sync_to_disk(state_dir);
  fs::remove_all(restore_folder(state_dir));
  system::sync_to_disk(state_dir);
}

}  // namespace stepd::daemon
