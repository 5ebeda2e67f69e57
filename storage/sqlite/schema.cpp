#include "storage/sqlite/schema.hpp"

#include <ranges>
#include <string>

#include "storage/sqlite/move_mark.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::int64_t application_id = 0x73746570;  // "step"
constexpr std::int64_t backup_id = 0x73746550;       // "steP"

[[noreturn]] void refuse(const Database& database, const std::string& fact) {
  throw StoreError{StoreError::Kind::broken, database.file().string() + " " + fact};
}

}  // namespace

void require_ours(Database& database, std::span<const Migration> known) {
  const std::int64_t owner = database.number("PRAGMA application_id");
  const std::int64_t version = database.number("PRAGMA user_version");
  const std::int64_t tables = database.number("SELECT count(*) FROM sqlite_schema");
  refuse_if_moved(database);
  if (owner == backup_id) {
    refuse(database,
           "is a backup: move it out of the state folder, and have it put back by `stepd --restore "
           "FILE`");
  }
  if (owner != application_id && (owner != 0 || version != 0 || tables != 0)) {
    refuse(database,
           "is another program's database: move it away, or choose another state folder "
           "(--state-dir)");
  }
  const int newest = known.back().version;
  if (version > newest) {
    refuse(database, "has schema version " + std::to_string(version) +
                         ", written by a newer stepd; this one knows versions up to " +
                         std::to_string(newest) +
                         ": start the newer stepd again, or run its `stepd --downgrade` first");
  }
}

void mark_as_backup(Database& database, bool is_backup) {
  database.run("PRAGMA application_id = " + std::to_string(is_backup ? backup_id : application_id));
}

void migrate(Database& database, std::span<const Migration> known) {
  const std::int64_t version = database.number("PRAGMA user_version");
  if (version == known.back().version) return;
  TransactionWords words{database};
  Transaction transaction{words, Transaction::Kind::write};
  for (const Migration& migration : known) {
    if (migration.version > version) database.run(migration.sql);
  }
  database.run("PRAGMA application_id = " + std::to_string(application_id));
  database.run("PRAGMA user_version = " + std::to_string(known.back().version));
  transaction.commit();
}

void revert(Database& database, std::span<const Migration> known, int target) {
  TransactionWords words{database};
  Transaction transaction{words, Transaction::Kind::write};
  const std::int64_t version = database.number("PRAGMA user_version");
  for (const Migration& migration : known | std::views::reverse) {
    if (migration.version > target && migration.version <= version) database.run(migration.reverse);
  }
  database.run("PRAGMA user_version = " + std::to_string(target));
  transaction.commit();
}

void use_wal(Database& database) {
  const std::string mode = database.text("PRAGMA journal_mode = WAL");
  if (mode == "wal") return;
  refuse(database, "cannot have a write-ahead log here (the journal stays in mode '" + mode +
                       "'): choose a state folder on a local file system (--state-dir)");
}

}  // namespace stepd::storage::sqlite
