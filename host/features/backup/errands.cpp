#include "host/features/backup/errands.hpp"

#include <Poco/Crypto/DigestEngine.h>
#include <unistd.h>

#include <fstream>
#include <iomanip>
#include <iostream>

#include "base/system/durable_files.hpp"
#include "base/time/instant.hpp"
#include "host/config/log.hpp"
#include "host/features/access/access.hpp"
#include "host/features/backup/remembered_store.hpp"
#include "host/features/doctor/doctor.hpp"
#include "host/features/doctor/integrity/copy_check.hpp"
#include "host/features/erasure/erasure_marks.hpp"
#include "storage/move/move_jobs.hpp"
#include "storage/postgres/postgres_store.hpp"
#include "storage/postgres/server_condition.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;

[[noreturn]] void fail_with_errno(const std::string& what) {
  throw std::system_error(errno, std::generic_category(), what);
}

/// Copies all but the digits at its end, and answers with those. It may be a pipe.
std::string copy_checked(const fs::path& backup, const fs::path& to) {
  // Opening /dev/stdin would fail if root has passed a file or a pipe to stepd's user.
  std::ifstream file;
  if (backup != "-") file.open(backup, std::ios::binary);
  if (!file) {
    throw std::runtime_error(backup.string() +
                             " cannot be read: " + std::generic_category().message(errno) +
                             "; let root pass it on stdin, with --restore - < FILE");
  }
  std::istream& in = backup == "-" ? std::cin : file;
  std::ofstream out(to, std::ios::binary);
  Poco::Crypto::DigestEngine hash("SHA256");
  std::string piece(std::size_t{1} << 20U, '\0');
  std::string held;
  while (in.read(piece.data(), static_cast<std::streamsize>(piece.size())).gcount() > 0) {
    held.append(piece, 0, static_cast<std::size_t>(in.gcount()));
    const std::size_t content = held.size() - std::min(held.size(), http::backup_digits);
    hash.update(held.data(), content);
    out.write(held.data(), static_cast<std::streamsize>(content)).flush();
    if (!out) fail_with_errno(to.string() + " cannot be written");
    held.erase(0, content);
  }
  if (held == Poco::DigestEngine::digestToHex(hash.digest())) return held;
  throw std::runtime_error(
      backup.string() +
      " is cut off, damaged or no backup, because it does not match its SHA-256: "
      "unpack it if it is compressed, or take another file that `stepctl backup` has written");
}

/// Revokes the tokens, because those that were revoked since would be valid again. Returns the time
/// of the backup.
engine::TimePoint record_restore(const fs::path& folder, const std::string& digits,
                                 bool keeps_tokens) {
  const runtime::SystemClock clock;
  storage::SqliteAccess kept(folder, storage::sqlite::Database::Access::write);
  const engine::TimePoint made_at = kept.last().value_or(storage::AuditRow{}).at;
  access::Access access(
      kept, clock, [] { return std::string(); }, log::warn);
  if (!keeps_tokens) {
    for (const storage::TokenRow& token : access.tokens.all()) access.tokens.revoke(token.id);
  }
  access.audit.note({.actor = "uid:" + std::to_string(::getuid()),
                     .verb = "restore",
                     .object = digits,
                     .details = keeps_tokens ? "tokens=kept" : "",
                     .outcome = access::outcome_done});
  return made_at;
}

/// On SQLite it is the restore that revokes tokens, so `--moved` comes too late to keep them.
void warn_of_revoked_tokens(const fs::path& folder) {
  if (!fs::exists(storage::access_file(folder))) return;
  storage::SqliteAccess kept(folder, storage::sqlite::Database::Access::read);
  const auto last = kept.last();
  if (!last || last->deed.verb != "restore" || !last->deed.details.empty()) return;
  log::warn(
      "--restore has already revoked all tokens; to keep them, restore again with --restore FILE "
      "--keep-tokens");
}

/// Returns the time of the backup.
engine::TimePoint fill_from(const fs::path& backup, const fs::path& folder, TakeOver how) {
  const fs::path work = restore_folder(folder);
  fs::create_directory(work);
  system::sync_with_parents(folder);
  const std::string digits = copy_checked(backup, storage::sqlite_file(work));
  storage::unpack_backup(work);
  check_unpacked_backup(work, how.accepts_damage);
  const engine::TimePoint made_at = record_restore(work, digits, how.keeps_tokens);
  // SQLite leaves a log that it could not take in, and does not say so.
  if (fs::exists(work / "access.db-wal") && !fs::is_empty(work / "access.db-wal")) {
    throw std::runtime_error("the tokens cannot be revoked in " + folder.string() + ": make room");
  }
  for (const auto& entry : fs::recursive_directory_iterator(work)) system::sync_to_disk(entry);
  forget_store(folder);
  // The jobs last: they are never there without the rest.
  for (const char* name : {"modules", "access.db", "stepd.db"}) {
    fs::rename(work / name, folder / name);
    system::sync_to_disk(folder);
  }
  return made_at;
}

void take_over_dump(const std::string& url, TakeOver how) {
  const std::string place = storage::postgres::describe(url);
  storage::postgres::Connection connection({.url = url});
  if (!storage::postgres::server_condition(connection).has_store) {
    throw std::runtime_error("there are no jobs in PostgreSQL at " + place +
                             "; restore the dump first, or name another database (--store)");
  }
  check_restored_database(url, how.accepts_damage);
  const auto warn = [](const std::string& sentence) { log::warn(sentence); };
  const storage::PostgresStore store(
      url, {.is_moved = true, .listeners = {.on_warning = warn}, .keeps_tokens = how.keeps_tokens});
  log::info("jobs go on here once stepd is started" + log::field("store", place));
}

}  // namespace

void move_to_postgres(const Config& config, const std::string& url) {
  require_jobs(config.state_dir);
  const storage::MoveReport report = storage::move_jobs(config.state_dir, url, config.retention);
  if (report.was_done_before) {
    std::cout << "The jobs of " << config.state_dir.string() << " are in " << report.place
              << " already.\n";
  } else {
    std::cout << "Moved to " << report.place << " and compared: " << report.jobs << " jobs ("
              << report.unsettled_jobs << " unsettled), " << report.messages << " messages, "
              << report.tokens << " tokens, " << report.audit_rows << " audit rows.\n";
  }
  std::cout << "Start stepd on this state folder with --store URL. Until a host has started, "
               "--take-back-jobs URL undoes the move.\n";
}

void take_back_from_postgres(const Config& config, const std::string& url) {
  require_jobs(config.state_dir);
  const bool was_moved = storage::take_back_jobs(config.state_dir, url);
  std::cout << "The jobs of " << config.state_dir.string()
            << (was_moved ? " are back in SQLite. Start stepd without --store.\n"
                          : " have not been moved; nothing was changed.\n");
}

void accept_any_store(const Config& config) {
  const storage::sqlite::FolderLock lock(config.state_dir);
  clear_restore(config.state_dir);
  std::cout << config.state_dir.string()
            << (forget_store(config.state_dir) ? " has forgotten its store" : " remembers no store")
            << ", and takes the one that it is started on.\n";
}

void compact_store(const Config& config) {
  if (!config.store.url.empty()) {
    throw std::runtime_error(
        "--compact rewrites a SQLite store, and this one is PostgreSQL: use its own VACUUM");
  }
  require_jobs(config.state_dir);
  const storage::sqlite::FolderLock lock(config.state_dir);
  const fs::path file = storage::sqlite_file(config.state_dir);
  storage::sqlite::JobFile(file, {.prewrite_wal = false}).compact_whole();
  std::cout << file.string() << " now has " << fs::file_size(file) / 1'000'000
            << " MB, and shrinks by itself when jobs are removed.\n";
}

void take_over_moved(const Config& config, TakeOver how) {
  if (!config.store.url.empty()) return take_over_dump(config.store.url, how);
  const fs::path& state_dir = config.state_dir;
  require_store_present(config);
  require_jobs(state_dir);
  {
    const storage::sqlite::FolderLock lock(state_dir);
    check_copied_folder(state_dir, how.accepts_damage);
  }
  const storage::SqliteStore store(state_dir, {.prewrite_wal = false, .is_moved = true});
  http::ErasureMarks(state_dir).take_over();
  if (how.keeps_tokens) warn_of_revoked_tokens(state_dir);
  log::info("jobs go on here once stepd is started" + log::field("state_dir", state_dir.string()));
}

void restore(const Config& config, const fs::path& backup, TakeOver how) {
  if (!config.store.url.empty()) {
    throw std::runtime_error(
        "--restore fills a SQLite store, and this one is PostgreSQL: restore what pg_dump has "
        "written with pg_restore, then run stepd --moved. To bring in a file of `stepctl backup`, "
        "restore it without [store] and --store, then use --moved and --move-jobs");
  }
  const fs::path& folder = config.state_dir;
  const storage::sqlite::FolderLock lock(folder);
  clear_restore(folder);
  for (const char* name : {"stepd.db", "stepd.db-wal", "access.db", "access.db-wal", "modules"}) {
    if (!fs::exists(folder / name)) continue;
    throw std::runtime_error((folder / name).string() +
                             " is there, and is not overwritten: move the state folder "
                             "away, or name another (--state-dir)");
  }
  engine::TimePoint made_at;
  try {
    made_at = fill_from(backup, folder, how);
  } catch (const std::runtime_error&) {
    clear_restore(folder);
    throw;
  }
  clear_restore(folder);
  // Standard input may be the file itself, and its folder has the marks of later erasures (D19).
  std::error_code is_pipe;
  const fs::path file =
      backup == "-" ? fs::read_symlink("/proc/self/fd/0", is_pipe) : fs::absolute(backup);
  http::ErasureMarks marks(folder);
  marks.take_over(file);
  std::cout << "The backup of " << text::to_text(made_at) << " is in " << folder.string()
            << ". Its tokens are " << (how.keeps_tokens ? "kept" : "revoked")
            << ".\nErasures that stepd knows, and repeats when it starts: " << marks.all().size()
            << (fs::is_regular_file(file, is_pipe)
                    ? ""
                    : ". A pipe brings none, so copy .stepd-erasures from beside the backup into "
                      "this folder")
            << ".\nIts unsettled jobs will continue from that time, and repeat their later steps.\n"
               "Make sure that the original store never runs again, and then run:\n"
               "  stepd --moved --state-dir "
            << folder.string() << (how.accepts_damage ? " --accept-damage\n" : "\n");
}

bool print_findings(const Config& config, const std::string& settings_hash, bool is_deep) {
  if (config.store.url.empty()) {
    require_store_present(config);
    require_jobs(config.state_dir);
  }
  const auto findings = examine({.config = config,
                                 .settings_hash = settings_hash,
                                 .now = runtime::SystemClock().now().wall,
                                 .is_deep = is_deep});
  for (const http::Finding& each : findings) {
    std::cout << std::left << std::setw(9) << name_of(each.state) << std::setw(13) << each.check
              << each.fact << "\n";
    if (!each.remedy.empty())
      std::cout << std::setw(22) << ""
                << "-> " << each.remedy << "\n";
  }
  return std::ranges::count(findings, http::Finding::State::fault, &http::Finding::state) == 0;
}

}  // namespace stepd::daemon
