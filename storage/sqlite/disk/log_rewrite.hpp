#pragma once

#include <filesystem>

namespace stepd::storage::sqlite {

/// Writes the live part of a database's write-ahead log once more, and syncs it and its folder.
/// After a failed sync, Linux serves the unwritten pages from memory and never writes them. A
/// commit behind such a gap, or a checkpoint from it, would not survive a power cut (D11). Call
/// this before the database is opened for writing. It returns `file`, and throws StoreError.
std::filesystem::path with_rewritten_log(std::filesystem::path file);

}  // namespace stepd::storage::sqlite
