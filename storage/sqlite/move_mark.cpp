#include "storage/sqlite/move_mark.hpp"

#include "storage/sqlite/schema.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::int64_t moved_id = 0x7374654d;  // "steM"

constexpr const char* create_move_mark = R"sql(
DROP TABLE IF EXISTS move_mark;
CREATE TABLE move_mark (
  id TEXT NOT NULL, target TEXT NOT NULL, place TEXT NOT NULL, is_finished INTEGER NOT NULL
) STRICT)sql";

}  // namespace

std::optional<MoveMark> move_mark(Database& database) {
  if (database.number("PRAGMA application_id") != moved_id) return std::nullopt;
  Statement select(database, "SELECT id, target, place, is_finished FROM move_mark");
  Rows found = select.query();
  if (!found.next()) return MoveMark{};
  return MoveMark{found.bytes(0), found.bytes(1), found.bytes(2), found.integer(3) != 0};
}

void write_move_mark(Database& database, const MoveMark& mark) {
  database.run("PRAGMA synchronous = FULL");
  TransactionWords words(database);
  Transaction transaction(words, Transaction::Kind::write);
  database.run(create_move_mark);
  Statement(database, "INSERT INTO move_mark VALUES (?, ?, ?, ?)")
      .run(mark.id, mark.target, mark.place, std::int64_t{mark.is_finished});
  database.run("PRAGMA application_id = " + std::to_string(moved_id));
  transaction.commit();
}

void remove_move_mark(Database& database) {
  database.run("PRAGMA synchronous = FULL");
  TransactionWords words(database);
  Transaction transaction(words, Transaction::Kind::write);
  database.run("DROP TABLE move_mark");
  mark_as_backup(database, false);  // restores the ordinary application id
  transaction.commit();
}

void refuse_if_moved(Database& database) {
  const std::optional<MoveMark> mark = move_mark(database);
  if (!mark) return;
  const std::string jobs = "the jobs of " + database.file().parent_path().string();
  throw StoreError{
      StoreError::Kind::broken,
      mark->is_finished
          ? jobs + " were moved to PostgreSQL at " + mark->place +
                ": start stepd with --store URL, or undo the move with `stepd --take-back-jobs URL`"
          : jobs + " are being moved to PostgreSQL at " + mark->place +
                ": finish that with `stepd --move-jobs URL`, or undo it with `stepd "
                "--take-back-jobs URL`"};
}

}  // namespace stepd::storage::sqlite
