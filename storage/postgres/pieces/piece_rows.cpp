#include "storage/postgres/pieces/piece_rows.hpp"

#include <algorithm>

#include "storage/postgres/batches/read_batch.hpp"
#include "storage/postgres/postgres_reader.hpp"

namespace stepd::storage {
namespace postgres {
namespace {

// It locks the owner's row in any case, so two hosts never wait for each other's pieces.
constexpr std::string_view touch_owner_sql = R"(
  INSERT INTO piece_owner (owner, tenant, epoch, unlinked_since)
  SELECT DISTINCT ON (owner) * FROM unnest($*) AS new (owner, tenant, epoch, at) ORDER BY owner
  ON CONFLICT (owner) DO UPDATE
  SET epoch = excluded.epoch, unlinked_since = excluded.unlinked_since, released = false
  WHERE piece_owner.released OR piece_owner.unlinked_since IS NOT NULL)";

constexpr std::string_view insert_piece_sql = R"(
  INSERT INTO piece (owner, digest, checksum, bytes) SELECT * FROM unnest($*)
  ON CONFLICT DO NOTHING)";

// `IS TRUE` keeps the planner from the partial indexes of `piece_owner`.
constexpr std::string_view link_owner_sql = R"(
  WITH linked AS (
    INSERT INTO piece_link (job, owner) SELECT DISTINCT * FROM unnest($*) AS new (job, owner)
    WHERE (SELECT tenant FROM job WHERE id = new.job) =
      (SELECT tenant FROM piece_owner WHERE owner = new.owner AND NOT released)
    ORDER BY job, owner ON CONFLICT DO NOTHING RETURNING owner)
  UPDATE piece_owner SET unlinked_since = NULL
  WHERE owner = ANY(ARRAY(SELECT owner FROM linked)) AND (unlinked_since IS NOT NULL) IS TRUE)";

constexpr Lookup tenant_of_owner{
    "owner", "tenant", "FROM piece_owner WHERE owner = wanted.owner AND NOT released", shareable};

// A host that lives may still hold the record that names its owner, so only that host decides.
constexpr std::string_view abandoned_owners_sql = R"(
  SELECT owner FROM piece_owner WHERE unlinked_since < $1
    AND (epoch = $2 OR NOT EXISTS (SELECT FROM host WHERE host.epoch = piece_owner.epoch OFFSET 0))
  ORDER BY unlinked_since LIMIT $3)";

constexpr const char* delete_pieces_sql = R"(
  DELETE FROM piece WHERE ctid = ANY(ARRAY(
    SELECT found.ctid FROM (SELECT owner FROM piece_owner WHERE released ORDER BY owner LIMIT $1)
      AS gone, LATERAL (SELECT ctid FROM piece WHERE owner = gone.owner LIMIT $1) AS found
    LIMIT $1)))";

constexpr const char* delete_owners_sql = R"(
  DELETE FROM piece_owner WHERE owner = ANY(ARRAY(
      SELECT owner FROM piece_owner WHERE released ORDER BY owner LIMIT $1))
    AND NOT EXISTS (SELECT FROM piece WHERE piece.owner = piece_owner.owner OFFSET 0))";

constexpr const char* select_pieces_sql = R"(
  SELECT wanted.place - 1, found.* FROM unnest($3) WITH ORDINALITY AS wanted (digest, place),
    LATERAL (SELECT checksum, bytes FROM piece WHERE owner = $1 AND digest = wanted.digest OFFSET 0)
      AS found
  WHERE (SELECT tenant FROM piece_owner WHERE owner = $1) = $2 ORDER BY wanted.place)";

constexpr const char* find_pieces_sql = R"(
  SELECT wanted.place - 1 FROM unnest($2) WITH ORDINALITY AS wanted (digest, place)
  WHERE (SELECT NOT released FROM piece_owner WHERE owner = $1)
    AND EXISTS (SELECT FROM piece WHERE owner = $1 AND digest = wanted.digest OFFSET 0))";

}  // namespace

PieceRows::PieceRows(RowBuffer& buffer)
    : buffer_(buffer),
      touch_(buffer, touch_owner_sql, shareable),
      insert_(buffer, insert_piece_sql, shareable),
      link_(buffer, link_owner_sql, shareable),
      tenants_(buffer, tenant_of_owner, read_column) {}

bool PieceRows::has_owner(std::string_view tenant, engine::PieceOwner owner) {
  return tenants_.get(owner) == tenant;
}

void PieceRows::touch(std::string_view tenant, engine::PieceOwner owner, TimePoint now) {
  touch_.add(owner, tenant, buffer_.epoch(), now);
  tenants_.want(owner);
}

void PieceRows::insert(const Piece& piece) {
  insert_.add(piece.owner, piece.digest, checksum_of_piece(piece.digest, piece.bytes), piece.bytes);
}

Rows send_piece_search(Connection& connection, Epoch epoch, const Expiry& expiry) {
  return connection.send("(SELECT owner FROM piece_owner WHERE released LIMIT 1) UNION ALL (" +
                             std::string(abandoned_owners_sql) + ")",
                         expiry.unlinked_before, epoch, 1);
}

void release_unlinked(RowBuffer& buffer, const Expiry& expiry) {
  buffer.flush().send(
      "UPDATE piece_owner SET released = true, unlinked_since = NULL WHERE owner = ANY(ARRAY(" +
          std::string(abandoned_owners_sql) + "))",
      expiry.unlinked_before, buffer.epoch(), pieces_at_once);
}

std::size_t sweep_pieces(RowBuffer& buffer, std::size_t limit) {
  limit = std::min(limit, pieces_at_once);
  const Rows pieces = buffer.flush().send(delete_pieces_sql, limit);
  const Rows owners = buffer.query(delete_owners_sql, limit);
  return std::min(limit, pieces.affected() + owners.affected());
}

}  // namespace postgres

/// An item of `read_each` is not interrupted after a large read, because it would repeat that.
std::optional<std::string> PostgresReader::pieces(const std::string& tenant,
                                                  engine::PieceOwner owner,
                                                  std::string_view digests) {
  constexpr std::size_t repeatable_max = 4;
  const std::size_t count = digests.size() / engine::digest_bytes;
  postgres::ReadBatch* const batch = postgres::ReadBatch::current(source_.pool());
  if (batch != nullptr && count > repeatable_max) batch->go_on_alone();
  std::string joined;
  joined.reserve(count * engine::piece_bytes);
  for (const std::string_view some : split_digests(digests, pieces_at_once)) {
    const std::vector<std::string_view> wanted = split_digests(some);
    const postgres::Rows rows = source_.look_up(postgres::select_pieces_sql, owner, tenant, wanted);
    if (rows.size() != wanted.size()) return std::nullopt;
    for (const postgres::Row& row : rows) {
      const auto bytes = row.get<std::string_view>(2);
      const std::string_view digest = wanted.at(row.get<std::size_t>(0));
      if (row.get<std::int64_t>(1) != checksum_of_piece(digest, bytes)) return std::nullopt;
      joined += bytes;
    }
  }
  return joined;
}

std::vector<bool> PostgresReader::has_pieces(engine::PieceOwner owner, std::string_view digests) {
  const std::vector<std::string_view> wanted = split_digests(digests);
  std::vector<bool> has(wanted.size());
  for (const postgres::Row& row : source_.look_up(postgres::find_pieces_sql, owner, wanted)) {
    has.at(row.get<std::size_t>(0)) = true;
  }
  return has;
}

std::set<JobId> PostgresReader::jobs_with_pieces() {
  std::set<JobId> jobs;
  for (const postgres::Row& row : source_.query("SELECT job FROM piece_link")) {
    jobs.insert(row.get<JobId>(0));
  }
  return jobs;
}

}  // namespace stepd::storage
