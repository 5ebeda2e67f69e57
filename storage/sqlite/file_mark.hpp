#pragma once

#include <cstdint>
#include <filesystem>

#include "storage/sqlite/database.hpp"

namespace stepd::storage::sqlite {

/// What a file system gives to a file and to no copy of it. It stays when the file is renamed,
/// written over in its place, or its disk moved to another machine.
struct FileMark {
  std::int64_t born = 0;  // nanoseconds since 1970; 0: the file system does not tell
  friend bool operator==(const FileMark&, const FileMark&) = default;
};
[[nodiscard]] FileMark mark_of(const std::filesystem::path& file);

/// Returns whether the file differs from the one in which its mark was noted.
[[nodiscard]] bool is_copy(Database& database);

/// Compares the file with the mark that was noted in it when it was last taken over. A StoreError
/// when it is another file and has unsettled jobs or active schedules: where the first one is still
/// in use they would run twice.
void require_original(Database& database);

/// The same, unless `is_moved` says that the first file is idle for good; then notes the mark that
/// the file has. True: it is another file.
bool take_over_file(Database& database, bool is_moved);

/// Records the present time as `Store::restored_at`.
void note_restore(Database& database);

}  // namespace stepd::storage::sqlite
