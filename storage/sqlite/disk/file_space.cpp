#include "storage/sqlite/disk/file_space.hpp"

#include <algorithm>
#include <cerrno>
#include <string>
#include <system_error>

namespace stepd::storage::sqlite {

bool FileBlocks::allocate(const std::filesystem::path& file, std::uint64_t bytes) {
  if (bytes <= bytes_) return true;
  // An allocation that fails may keep all the space that it has found.
  if (disk_size(file.parent_path()).free < bytes - bytes_) return false;
  if (!file_) file_.emplace(file, O_RDWR);
  const int result = ::fallocate(file_->number(), FALLOC_FL_KEEP_SIZE, static_cast<off_t>(bytes_),
                                 static_cast<off_t>(bytes - bytes_));
  // A file system that cannot allocate ahead is judged by its free space alone.
  if (result != 0 && (errno == ENOSPC || errno == EDQUOT || errno == EFBIG)) return false;
  bytes_ = bytes;
  return true;
}

void FileBlocks::note_checkpoint(const std::filesystem::path& file) {
  std::error_code unknown;
  const std::uintmax_t size = std::filesystem::file_size(file, unknown);
  bytes_ = unknown ? 0 : size;
}

bool FileSpace::is_mostly_free() const {
  constexpr std::uint64_t free_bytes_min = 4 << 20;
  return free_bytes > std::max(free_bytes_min, bytes / 4);
}

bool FileSpace::is_quick_to_compact() const {
  constexpr std::uint64_t used_bytes_max = 64 << 20;
  return bytes - free_bytes <= used_bytes_max;
}

FileSpace space_of(Database& database) {
  const auto page = static_cast<std::uint64_t>(database.number("PRAGMA page_size"));
  return {.bytes = page * static_cast<std::uint64_t>(database.number("PRAGMA page_count")),
          .free_bytes = page * static_cast<std::uint64_t>(database.number("PRAGMA freelist_count")),
          .can_shrink = database.number("PRAGMA auto_vacuum") != 0};
}

void shrink_a_little(Database& database, const FileSpace& space) {
  // SQLite searches the whole list of free pages for each one, so a long list gets a small piece.
  const std::uint64_t free_gibibytes = space.free_bytes >> 30U;
  const std::uint64_t pages = std::max<std::uint64_t>(8, 128 / (free_gibibytes + 1));
  database.run("PRAGMA incremental_vacuum(" + std::to_string(pages) + ")");
}

void compact(Database& database) { database.run("PRAGMA auto_vacuum = INCREMENTAL; VACUUM"); }

}  // namespace stepd::storage::sqlite
