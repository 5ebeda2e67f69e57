#include "storage/piece_rules.hpp"

#include <tuple>

#include "model/checksum.hpp"
#include "storage/storable.hpp"

namespace stepd::storage {

void write_pieces(OwnerRows& rows, std::span<const Piece> pieces, TimePoint now) {
  const auto home_of = [](const Piece& piece) {
    return std::tie(piece.tenant, piece.owner, piece.job);
  };
  std::vector<const Piece*> firsts;
  for (const Piece& piece : pieces) {
    if (firsts.empty() || home_of(*firsts.back()) != home_of(piece)) {
      firsts.push_back(&piece);
      rows.touch(piece.tenant, piece.owner, now);
    }
    rows.insert(piece);
  }
  for (const Piece* first : firsts) {
    if (first->job) rows.link(*first->job, first->owner);
  }
  for (const Piece* first : firsts) {
    if (rows.has_owner(first->tenant, first->owner)) continue;
    throw StoreError(StoreError::Kind::refused, "a large value's owner is another tenant's");
  }
}

void link_owners(OwnerRows& rows, JobId job, std::string_view record) {
  if (!text::has_stand_in(record)) return;
  for (const engine::PieceOwner owner : engine::owners_named_in(record)) rows.link(job, owner);
}

void require_owners(OwnerRows& rows, JobId job, std::string_view tenant, std::string_view record) {
  if (!text::has_stand_in(record)) return;
  for (const engine::PieceOwner owner : engine::owners_named_in(record)) {
    if (!rows.has_owner(tenant, owner)) refuse(job, "one of its large values has been removed");
    rows.link(job, owner);
  }
}

std::int64_t checksum_of_piece(std::string_view digest, std::string_view bytes) {
  return engine::Checksum().add(digest).add(bytes).value();
}

std::vector<std::string_view> split_digests(std::string_view digests, std::size_t count) {
  std::vector<std::string_view> groups;
  for (std::size_t at = 0; at < digests.size(); at += count * engine::digest_bytes) {
    groups.push_back(digests.substr(at, count * engine::digest_bytes));
  }
  return groups;
}

}  // namespace stepd::storage
