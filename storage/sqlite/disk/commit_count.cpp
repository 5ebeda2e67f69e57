#include "storage/sqlite/disk/commit_count.hpp"

#include <algorithm>
#include <array>

#include "storage/sqlite/file_mark.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

/// The file holds the store's lineage, the count, and the complement of their exclusive or.
using Mark = std::array<std::int64_t, 3>;

Mark mark_of_count(std::int64_t lineage, std::int64_t commits) {
  return {lineage, commits, ~(lineage ^ commits)};
}

std::filesystem::path file_beside(const Database& database) {
  return database.file().parent_path() / "stepd.acknowledged";
}

std::int64_t lineage_of(Database& database) { return database.number("SELECT lineage FROM host"); }

std::int64_t commits_in(Database& database) {
  return database.number("SELECT commits FROM word WHERE code = 0");
}

/// The file is read first, so a daemon that commits meanwhile cannot make it seem ahead.
std::int64_t missing_now(Database& database) {
  const OpenFile file(file_beside(database), O_RDONLY);
  Mark mark{};
  if (::pread(file.number(), mark.data(), sizeof mark, 0) != sizeof mark) return 0;
  if (mark != mark_of_count(lineage_of(database), mark[1])) return 0;
  return std::max<std::int64_t>(mark[1] - commits_in(database), 0);
}

}  // namespace

CommitCount::CommitCount(Database& database)
    : count_(database, "UPDATE word SET commits = ? WHERE code = 0"),
      file_(file_beside(database), O_WRONLY | O_CREAT),
      missing_(missing_now(database)),
      database_(database) {
  commits_ = commits_in(database) + missing_;
  if (missing_ == 0) return;
  note_restore(database);
  Statement(database, "UPDATE host SET commits_lost = ?, commits_lost_at = unixepoch() * 1000000")
      .run(missing_);
}

void CommitCount::count() { count_.run(commits_ + 1); }

/// On a full disk the file may stay behind, which only weakens the check.
void CommitCount::acknowledge() {
  if (lineage_ == 0) lineage_ = lineage_of(database_);
  const Mark mark = mark_of_count(lineage_, ++commits_);
  [[maybe_unused]] const ssize_t written = ::pwrite(file_.number(), mark.data(), sizeof mark, 0);
}

MissingCommits missing_commits(Database& database) {
  if (database.number("SELECT count(*) FROM pragma_table_info('word') WHERE name = 'commits'") == 0)
    return {};
  if (const std::int64_t count = missing_now(database); count != 0) return {.count = count};
  return {database.number("SELECT commits_lost FROM host"),
          time_of(database.number("SELECT commits_lost_at FROM host"))};
}

}  // namespace stepd::storage::sqlite
