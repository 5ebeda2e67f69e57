#include "storage/sqlite/whole_folder.hpp"

#include <sqlite3.h>

#include <cerrno>
#include <system_error>

#include "storage/sqlite/failure.hpp"
#include "storage/sqlite/file_mark.hpp"
#include "storage/sqlite/job_columns.hpp"
#include "storage/sqlite/schema.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::storage {
namespace {

namespace fs = std::filesystem;
using sqlite::Database;
using sqlite::Rows;
using sqlite::Statement;

constexpr const char* create_pieces = R"sql(
PRAGMA journal_mode = OFF;
PRAGMA synchronous = OFF;
CREATE TABLE backup_piece (
  number INTEGER PRIMARY KEY, file TEXT NOT NULL, bytes BLOB NOT NULL))sql";

// These are the large values of removed jobs, and of those that were not accepted yet (Z3).
constexpr const char* drop_unlinked_values = R"sql(
PRAGMA journal_mode = OFF;
PRAGMA synchronous = OFF;
DELETE FROM piece WHERE owner IN (
  SELECT owner FROM piece_owner WHERE released = 1 OR unlinked_since IS NOT NULL);
DELETE FROM piece_owner WHERE released = 1 OR unlinked_since IS NOT NULL)sql";

// No file system has this birth time. The clock sets two restores of one backup apart.
constexpr const char* become_a_copy = R"sql(
DROP TABLE backup_piece;
UPDATE host SET epoch = max(epoch + 1000000, unixepoch()), born = -1)sql";

// Whether a job reads as queued or as running its journal says, and not its row.
std::string select_miscounted() {
  return R"sql(
SELECT printf('%d jobs are counted as %s, and %d are there', sum(counted), max(name), sum(there))
FROM (SELECT code, name, jobs AS counted, 0 AS there FROM word
      UNION ALL SELECT word, '', 0, count(*) FROM job INDEXED BY job_word
        WHERE word <> 1 AND word <> 2 GROUP BY word
      UNION ALL SELECT 2, '', 0, count(*) FROM)sql" +
         sqlite::open_jobs() + R"sql(AND word IN (1, 2))
GROUP BY iif(code = 1, 2, code) HAVING sum(counted) <> sum(there))sql";
}

constexpr int first_version_with_backlog = 19;

constexpr std::string_view select_backlog_faults = R"sql(
WITH needed (type, tenant, priority, job) AS (
  SELECT needs, tenant, priority, id FROM job INDEXED BY job_flagged
  WHERE (attention = 1 OR needs <> '') AND needs <> '' AND settled_at IS NULL
  UNION ALL
  SELECT type, tenant, priority, id FROM also_needed CROSS JOIN job ON id = also_needed.job
  WHERE needs <> '' AND type <> needs AND settled_at IS NULL)
SELECT printf('the table backlog has %d rows, and lists %d of the %d waits for a step type',
  (SELECT count(*) FROM backlog), count(backlog.job), count(*))
FROM needed LEFT JOIN backlog USING (type, tenant, priority, job)
HAVING count(backlog.job) <> count(*) OR count(*) <> (SELECT count(*) FROM backlog))sql";

/// A connection that reads for as long as it is told to go on.
class LongRead {
 public:
  LongRead(const fs::path& file, GoesOn goes_on)
      : goes_on_(std::move(goes_on)), database_(file, Database::Access::read) {
    constexpr int instructions = 10'000;
    sqlite3_progress_handler(
        database_.handle(), instructions,
        [](void* asked) { return (*static_cast<GoesOn*>(asked))() ? 0 : 1; }, &goes_on_);
  }

  void copy_pages_to(const fs::path& file) {
    constexpr int pages_at_a_time = 1024;
    Database copy(file, Database::Access::write);
    copy.run("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF");
    // Outside a transaction it would begin anew after each commit of the host's.
    database_.run("BEGIN; SELECT 1 FROM host");
    sqlite3_backup* pages = sqlite3_backup_init(copy.handle(), "main", database_.handle(), "main");
    if (pages == nullptr) copy.fail(sqlite3_errcode(copy.handle()));
    int code = SQLITE_OK;
    while (code == SQLITE_OK) {
      code = goes_on_() ? sqlite3_backup_step(pages, pages_at_a_time) : SQLITE_INTERRUPT;
    }
    sqlite3_backup_finish(pages);
    if (code != SQLITE_DONE) throw sqlite::judge({code, 0, sqlite3_errstr(code)}, database_.file());
  }
  /// Without what lies in free pages, as removed jobs do.
  void copy_to(const fs::path& file) {
    database_.run("PRAGMA query_only = OFF; PRAGMA synchronous = OFF");
    Statement(database_, "VACUUM INTO ?").run(file.string());
  }
  [[nodiscard]] std::vector<std::string> texts(std::string_view sql) {
    std::vector<std::string> all;
    Statement select(database_, sql);
    for (Rows found = select.query(); found.next();) all.push_back(found.bytes(0));
    return all;
  }
  [[nodiscard]] Database& database() { return database_; }

 private:
  GoesOn goes_on_;
  Database database_;
};

[[noreturn]] void fail_at(const fs::path& file) {
  const int error = errno;
  throw StoreError{error == ENOSPC ? StoreError::Kind::full : StoreError::Kind::broken,
                   file.string() + ": " + std::generic_category().message(error)};
}

fs::path pages_file(const fs::path& place) { return place / "pages.db"; }

void open_modules(const fs::path& folder, OpenFiles& files) {
  std::error_code absent;
  for (const auto& entry : fs::directory_iterator(folder / "modules", absent)) {
    if (!entry.is_regular_file(absent)) continue;
    std::ifstream file(entry.path(), std::ios::binary);
    if (!file && errno != ENOENT) fail_at(entry.path());
    if (file) files["modules/" + entry.path().filename().string()] = std::move(file);
  }
}

void pack(OpenFiles& files, Database& backup) {
  Statement insert(backup, "INSERT INTO backup_piece (file, bytes) VALUES (?, ?)");
  std::string piece(std::size_t{1} << 20U, '\0');
  for (auto& [name, file] : files) {
    while (!file.eof()) {
      file.read(piece.data(), static_cast<std::streamsize>(piece.size()));
      if (!file && !file.eof()) fail_at(name);
      insert.run(name, sqlite::Bytes{{piece.data(), static_cast<std::size_t>(file.gcount())}});
    }
  }
}

void unpack(Database& backup, const fs::path& folder) {
  fs::create_directory(folder / "modules");
  Statement select(backup, "SELECT file, bytes FROM backup_piece ORDER BY number");
  for (Rows found = select.query(); found.next();) {
    const fs::path name(found.bytes(0));
    if (name != access_file({}) && name.parent_path() != "modules") {
      throw StoreError{StoreError::Kind::damaged,
                       "the backup holds " + name.string() + ", which no stepd has put there"};
    }
    std::ofstream file(folder / name, std::ios::binary | std::ios::app);
    if (!(file << found.view(1)).flush()) fail_at(folder / name);
  }
}

}  // namespace

OpenFiles copy_jobs(const fs::path& folder, const fs::path& place, const GoesOn& goes_on) {
  // Before and after: builds come and go while the jobs are copied.
  OpenFiles files;
  open_modules(folder, files);
  LongRead(sqlite_file(folder), goes_on).copy_pages_to(pages_file(place));
  open_modules(folder, files);
  return files;
}

fs::path pack_backup(const fs::path& folder, const fs::path& place, OpenFiles files,
                     const GoesOn& goes_on) {
  try {
    Database(pages_file(place), Database::Access::write).run(drop_unlinked_values);
    LongRead(pages_file(place), goes_on).copy_to(sqlite_file(place));
  } catch (const StoreError& error) {
    if (error.kind != StoreError::Kind::damaged) throw;
    throw sqlite::judge({SQLITE_CORRUPT, 0, sqlite3_errstr(SQLITE_CORRUPT)}, sqlite_file(folder));
  }
  fs::remove(pages_file(place));
  // After the jobs, so that it has every change that they have.
  LongRead(access_file(folder), goes_on).copy_to(access_file(place));
  files[access_file({}).string()].open(access_file(place), std::ios::binary);
  Database backup(sqlite_file(place), Database::Access::write);
  backup.run(create_pieces);
  pack(files, backup);
  sqlite::mark_as_backup(backup, true);
  return backup.file();
}

void unpack_backup(const fs::path& folder) {
  Database backup(sqlite_file(folder), Database::Access::write);
  sqlite::mark_as_backup(backup, false);
  sqlite::require_ours(backup, sqlite::migrations());
  unpack(backup, folder);
  backup.run(become_a_copy);
}

FileFacts file_facts(const fs::path& folder) {
  Database jobs(sqlite_file(folder), Database::Access::read);
  sqlite::require_ours(jobs, sqlite::migrations());
  const std::int64_t version = jobs.number("PRAGMA user_version");
  if (version != sqlite::migrations().back().version) return {.schema_version = version};
  return {.schema_version = version,
          .has_newest_schema = true,
          .is_copy = sqlite::is_copy(jobs),
          .is_from_backup = jobs.number("SELECT born FROM host") < 0};
}

std::vector<std::string> examine_access_file(const fs::path& folder) {
  const fs::path file = access_file(folder);
  if (!fs::exists(file)) return {};
  if (fs::is_empty(file)) return {"it is empty"};
  auto damage = LongRead(file, [] { return true; }).texts("PRAGMA integrity_check(5)");
  std::erase(damage, "ok");
  return damage;
}

void revert_schema(const fs::path& folder, int version) {
  Database jobs(sqlite_file(folder), Database::Access::write);
  jobs.run("PRAGMA synchronous = FULL");
  sqlite::revert(jobs, sqlite::migrations(), version);
}

Examined examine_jobs(const fs::path& folder, const GoesOn& goes_on, bool is_deep) {
  LongRead jobs(sqlite_file(folder), goes_on);
  sqlite::require_ours(jobs.database(), sqlite::migrations());
  Examined examined{
      .damage = jobs.texts(is_deep ? "PRAGMA integrity_check(5)" : "PRAGMA quick_check(5)")};
  std::erase(examined.damage, "ok");
  if (!examined.damage.empty()) return examined;
  examined.damage = jobs.texts(select_miscounted());
  if (examined.damage.empty() &&
      jobs.database().number("PRAGMA user_version") >= first_version_with_backlog) {
    examined.damage = jobs.texts(select_backlog_faults);
  }
  examined.missing = sqlite::missing_commits(jobs.database());
  examined.space = sqlite::space_of(jobs.database());
  const auto newest =
      jobs.database().number("SELECT accepted_at FROM job ORDER BY id DESC LIMIT 1");
  if (newest != 0) examined.newest_job = sqlite::time_of(newest);
  return examined;
}

}  // namespace stepd::storage
