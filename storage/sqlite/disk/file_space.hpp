#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>

#include "storage/sqlite/database.hpp"
#include "storage/sqlite/disk/open_file.hpp"
#include "storage/sqlite/disk/reserve.hpp"

namespace stepd::storage::sqlite {

/// Allocates the blocks of a database file before the commit that adds their pages. A checkpoint
/// then needs no further space, so the log can be emptied and reused on a full disk (D12). It must
/// outlive the connection, because closing the file releases SQLite's locks. One thread.
class FileBlocks {
 public:
  /// Makes sure that the file can grow to `bytes`. False: the disk has no room for that.
  [[nodiscard]] bool allocate(const std::filesystem::path& file, std::uint64_t bytes);
  [[nodiscard]] std::uint64_t bytes() const { return bytes_; }
  /// A checkpoint truncates the file, which frees the blocks beyond its end.
  void note_checkpoint(const std::filesystem::path& file);

 private:
  std::optional<OpenFile> file_;
  std::uint64_t bytes_ = 0;
};

/// How a database file uses its pages.
struct FileSpace {
  std::uint64_t bytes = 0;
  std::uint64_t free_bytes = 0;  // These are in pages that hold nothing.
  bool can_shrink = false;       // A file from before schema version 18 must be compacted first.

  /// Whether so much is free that it should go back to the file system.
  [[nodiscard]] bool is_mostly_free() const;
  /// Whether compacting it holds up commits for about a second at most.
  [[nodiscard]] bool is_quick_to_compact() const;
};
[[nodiscard]] FileSpace space_of(Database& database);

/// Returns a few free pages to the file system, as of the next checkpoint.
void shrink_a_little(Database& database, const FileSpace& space);
/// Rewrites the database without its free pages, in one transaction. It can shrink afterwards.
void compact(Database& database);

}  // namespace stepd::storage::sqlite
