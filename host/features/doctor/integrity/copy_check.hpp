#pragma once

#include <filesystem>
#include <string>

/// Checks a copied or restored store before it is taken over (D18). The functions change nothing.
/// They throw std::runtime_error for damage, or only log it if it is accepted.
namespace stepd::daemon {

/// Checks the SQLite file's pages and indexes, and the checksums of its records. Damaged records
/// are always accepted, because the backup's SHA-256 shows that the original had them too.
void check_unpacked_backup(const std::filesystem::path& folder, bool accepts_damage);

/// Checks the same, except for the records of a backup, which its restore has checked.
void check_copied_folder(const std::filesystem::path& folder, bool accepts_damage);

/// Checks that a dump was restored to its end, and the checksums of its records.
void check_restored_database(const std::string& url, bool accepts_damage);

/// A copy without work (D7) starts without `--moved`. This checks only its pages, which is quick,
/// and does nothing for an original.
void check_pages_if_copied(const std::filesystem::path& folder);

}  // namespace stepd::daemon
