#pragma once

#include <cstdint>
#include <filesystem>

namespace stepd::storage::sqlite {

/// Writes the live part of a database's write-ahead log once more, and syncs it and its folder.
/// After a failed sync, Linux serves the unwritten pages from memory and never writes them. A
/// commit behind such a gap, or a checkpoint from it, would not survive a power cut (D11). Call
/// this before the database is opened for writing. It returns `file`, and throws StoreError.
std::filesystem::path with_rewritten_log(std::filesystem::path file);

/// Appends padding to a database's write-ahead log until it has room for `frames` pages of 4 KiB,
/// or the disk is full, and syncs it. SQLite reads a log only up to its first invalid frame. The
/// caller holds the database's write lock. It throws StoreError.
void extend_log(const std::filesystem::path& file, std::uint64_t frames);

}  // namespace stepd::storage::sqlite
