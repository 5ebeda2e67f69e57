#pragma once

#include "host/config/config.hpp"
#include "model/id.hpp"

/// A state folder remembers the lineage of its store in the file `store.json`, so that a wrong URL,
/// a new schema or a lost file is not taken for a first start (D9). Backups, copies and a move to
/// PostgreSQL keep the lineage. A folder without that file accepts any store, but its `stepd.db`
/// must be there if other files show that it had one.
namespace stepd::daemon {

/// Throws StoreError if the configured store is absent or, on PostgreSQL, another one. It changes
/// nothing.
void require_store_present(const Config& config);
/// Throws std::runtime_error unless the folder has a SQLite store.
void require_jobs(const std::filesystem::path& state_dir);

/// Throws StoreError if the folder remembers another lineage. That of a new store is zero.
void require_remembered_store(const Config& config, engine::StoreName lineage);

/// A failure is logged and not thrown, because a daemon must start on a full disk.
void remember_store(const Config& config, engine::StoreName lineage);
/// False: the folder remembered none. The caller holds the folder's lock.
bool forget_store(const std::filesystem::path& state_dir);

/// This file lists the folders of the remembered store's jobs, and is forgotten with it (J20).
[[nodiscard]] std::filesystem::path claimed_folders_file(const std::filesystem::path& state_dir);

/// The folder in which a restore assembles its files. While it exists without `stepd.db`, the
/// restore is unfinished and stepd does not start (D11).
[[nodiscard]] std::filesystem::path restore_folder(const std::filesystem::path& state_dir);
/// Removes that folder, and what an unfinished restore has moved out of it. The caller holds the
/// state folder's lock.
void clear_restore(const std::filesystem::path& state_dir);

}  // namespace stepd::daemon
