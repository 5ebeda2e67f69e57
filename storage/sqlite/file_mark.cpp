#include "storage/sqlite/file_mark.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <optional>
#include <string>
#include <system_error>

#include "storage/store.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::string_view select_mark = "SELECT born FROM host";

constexpr std::string_view update_mark = "UPDATE host SET born = ?";

// The Unix epoch is the Julian day 2440587.5, and SQLite's clock has whole milliseconds. That clock
// may be behind the one that made the jobs' ids, which hold milliseconds above their lowest 21
// bits.
constexpr const char* update_restored_at = R"sql(
UPDATE host SET restored_at = 1000 * max(round((julianday('now') - 2440587.5) * 86400000),
                                         coalesce((SELECT max(id) FROM job), 0) >> 21))sql";

constexpr const char* count_unsettled = R"sql(
SELECT sum(jobs) + (SELECT coalesce(sum(letters), 0) FROM bundle) FROM word WHERE code < 7)sql";

constexpr const char* count_active_schedules = R"sql(
SELECT count(*) FROM definition WHERE due IS NOT NULL AND deleted_at IS NULL AND NOT paused)sql";

std::optional<FileMark> noted_mark(Database& database) {
  Statement select{database, select_mark};
  Rows found = select.query();
  const auto born = found.next() ? found.maybe_integer(0) : std::nullopt;
  return born ? std::optional(FileMark{*born}) : std::nullopt;
}

bool is_same_file(const FileMark& before, const FileMark& now) {
  const bool both_tell = before.born != 0 && now.born != 0;
  const bool is_restored = before.born < 0;
  return !is_restored && (!both_tell || before.born == now.born);
}

[[noreturn]] void refuse_copy(const Database& database, const std::string& work) {
  const std::string folder = database.file().parent_path().string();
  throw StoreError{
      StoreError::Kind::broken,
      "the state folder " + folder +
          " is a copy, or was moved here from another file system or a backup, and has " + work +
          ": they would run twice if the stepd of the original runs, too. If that one will never "
          "run again, say so once with `stepd --moved --state-dir " +
          folder + "` and start as before; else choose another folder here (--state-dir)"};
}

}  // namespace

FileMark mark_of(const std::filesystem::path& file) {
  struct statx found {};
  if (::statx(AT_FDCWD, file.c_str(), 0, STATX_BTIME, &found) != 0) {
    throw StoreError{StoreError::Kind::broken, file.string() + " cannot be looked at: " +
                                                   std::generic_category().message(errno)};
  }
  constexpr std::int64_t second = 1'000'000'000;
  const bool tells = (found.stx_mask & STATX_BTIME) != 0;
  return {.born = tells ? found.stx_btime.tv_sec * second + found.stx_btime.tv_nsec : 0};
}

bool is_copy(Database& database) {
  const auto before = noted_mark(database);
  return before && !is_same_file(*before, mark_of(database.file()));
}

void require_original(Database& database) {
  if (!is_copy(database)) return;
  if (const std::int64_t jobs = database.number(count_unsettled); jobs != 0) {
    refuse_copy(database, "unsettled jobs (" + std::to_string(jobs) +
                              "), counting any that read outboxes or brokers");
  }
  if (const std::int64_t schedules = database.number(count_active_schedules); schedules != 0) {
    refuse_copy(database, "active schedules (" + std::to_string(schedules) + ")");
  }
}

bool take_over_file(Database& database, bool is_moved) {
  const auto before = noted_mark(database);
  const FileMark now = mark_of(database.file());
  const bool is_another = before && !is_same_file(*before, now);
  if (is_another && !is_moved) require_original(database);
  if (is_another || is_moved) note_restore(database);
  if (before != now) Statement{database, update_mark}.run(now.born);
  return is_another;
}

void note_restore(Database& database) { database.run(update_restored_at); }

}  // namespace stepd::storage::sqlite
