#include "storage/sqlite/pieces/piece_rows.hpp"

#include <algorithm>

#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::string_view insert_piece_link = R"sql(
INSERT INTO piece_link (job, owner) SELECT id, owner FROM piece_owner CROSS JOIN job USING (tenant)
WHERE id = ? AND owner = ? AND released = 0 ON CONFLICT DO NOTHING)sql";

constexpr std::string_view mark_owner_linked = R"sql(
UPDATE piece_owner SET unlinked_since = NULL WHERE owner = ? AND unlinked_since IS NOT NULL)sql";

constexpr std::string_view touch_owner = R"sql(
INSERT INTO piece_owner (owner, tenant, unlinked_since) VALUES (?1, ?2, ?3)
ON CONFLICT (owner) DO UPDATE SET unlinked_since = ?3, released = 0
WHERE released = 1 OR unlinked_since IS NOT NULL)sql";

constexpr std::string_view insert_piece = R"sql(
INSERT INTO piece (owner, digest, checksum, bytes) VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING)sql";

constexpr std::string_view release_owners_of_job = R"sql(
UPDATE piece_owner SET released = 1 WHERE owner IN (SELECT owner FROM piece_link WHERE job = ?1)
  AND NOT EXISTS (SELECT 1 FROM piece_link WHERE owner = piece_owner.owner AND job <> ?1))sql";

constexpr std::string_view release_unlinked_owners = R"sql(
UPDATE piece_owner SET released = 1, unlinked_since = NULL
WHERE owner IN (SELECT owner FROM piece_owner WHERE unlinked_since < ? LIMIT ?))sql";

constexpr std::string_view delete_some_pieces =
    "DELETE FROM piece WHERE rowid IN (SELECT rowid FROM piece WHERE owner = ? LIMIT ?)";

}  // namespace

PieceRows::PieceRows(Database& database)
    : database_(database),
      has_owner_(database,
                 "SELECT 1 FROM piece_owner WHERE owner = ? AND tenant = ? AND released = 0"),
      link_(database, insert_piece_link),
      mark_linked_(database, mark_owner_linked),
      touch_(database, touch_owner),
      insert_(database, insert_piece),
      has_links_(database, "SELECT 1 FROM piece_link WHERE job = ?"),
      release_(database, release_owners_of_job),
      unlink_(database, "DELETE FROM piece_link WHERE job = ?"),
      release_unlinked_(database, release_unlinked_owners),
      first_released_(database, "SELECT owner FROM piece_owner WHERE released = 1 LIMIT 1"),
      delete_pieces_(database, delete_some_pieces),
      delete_owner_(database, "DELETE FROM piece_owner WHERE owner = ?") {}

bool PieceRows::has_owner(std::string_view tenant, engine::PieceOwner owner) {
  return has_owner_.query(owner.value, tenant).next();
}

void PieceRows::link(JobId job, engine::PieceOwner owner) {
  if (link_.run(job.value, owner.value)) mark_linked_.run(owner.value);
}

void PieceRows::touch(std::string_view tenant, engine::PieceOwner owner, TimePoint now) {
  touch_.run(owner.value, tenant, column(now));
}

void PieceRows::insert(const Piece& piece) {
  insert_.run(piece.owner.value, Bytes{piece.digest}, checksum_of_piece(piece.digest, piece.bytes),
              Bytes{piece.bytes});
}

void PieceRows::unlink(JobId job) {
  if (!has_links_.query(job.value).next()) return;
  release_.run(job.value);
  unlink_.run(job.value);
}

void PieceRows::release_unlinked(TimePoint before) {
  release_unlinked_.run(column(before), row_limit(pieces_at_once));
}

std::size_t PieceRows::sweep(std::size_t limit) {
  limit = std::min(limit, pieces_at_once);
  const std::uint64_t before = database_.rows_changed();
  const auto removed = [&] { return static_cast<std::size_t>(database_.rows_changed() - before); };
  while (removed() < limit) {
    std::int64_t owner = 0;
    {
      Rows found = first_released_.query();
      if (!found.next()) break;
      owner = found.integer(0);
    }
    // The pieces may be an erased job's, and a store with many is too large to be wiped (D15).
    database_.run("PRAGMA secure_delete = ON");
    delete_pieces_.run(owner, row_limit(limit - removed()));
    database_.run("PRAGMA secure_delete = FAST");
    if (removed() < limit) delete_owner_.run(owner);
  }
  return removed();
}

bool append_pieces(Database& database, std::string& joined, const std::string& tenant,
                   engine::PieceOwner owner, std::string_view digests) {
  Statement select(database, R"sql(
SELECT checksum, bytes FROM piece_owner CROSS JOIN piece USING (owner)
WHERE owner = ? AND tenant = ? AND digest = ?)sql");
  for (const std::string_view digest : split_digests(digests)) {
    Rows row = select.query(owner.value, tenant, Bytes{digest});
    if (!row.next() || row.integer(0) != checksum_of_piece(digest, row.view(1))) return false;
    joined += row.view(1);
  }
  return true;
}

std::vector<bool> find_pieces(Database& database, engine::PieceOwner owner,
                              std::string_view digests) {
  Statement select(database, R"sql(
SELECT 1 FROM piece_owner CROSS JOIN piece USING (owner)
WHERE owner = ? AND released = 0 AND digest = ?)sql");
  std::vector<bool> has;
  for (const std::string_view digest : split_digests(digests)) {
    has.push_back(select.query(owner.value, Bytes{digest}).next());
  }
  return has;
}

}  // namespace stepd::storage::sqlite
