#include "storage/memory/memory_edit.hpp"
#include "storage/memory/memory_store.hpp"

/// The pieces of large values in memory (Z3).
namespace stepd::storage {

bool MemoryEdit::has_owner(std::string_view tenant, engine::PieceOwner owner) {
  const auto found = record_.owners.find(owner);
  return found != record_.owners.end() && found->second.tenant == tenant &&
         !found->second.is_released();
}

void MemoryEdit::link(JobId job, engine::PieceOwner owner) {
  if (!record_.jobs.contains(job) || !has_owner(record_.jobs.at(job)->kept.tenant, owner)) return;
  record_.owners.at(owner).jobs.insert(job);
  record_.owners.at(owner).unlinked_since.reset();
}

void MemoryEdit::touch(std::string_view tenant, engine::PieceOwner owner, TimePoint now) {
  MemoryRecord::Owner& row =
      record_.owners.try_emplace(owner, MemoryRecord::Owner{std::string(tenant)}).first->second;
  if (row.jobs.empty()) row.unlinked_since = now;
}

void MemoryEdit::insert(const Piece& piece) {
  record_.owners.at(piece.owner)
      .pieces.try_emplace(std::string(piece.digest), std::make_shared<std::string>(piece.bytes));
}

std::size_t MemoryEdit::expire_owners(TimePoint unlinked_before, std::size_t limit) {
  std::size_t count = 0;
  for (auto each = record_.owners.begin(); each != record_.owners.end() && count < limit;) {
    const bool goes = each->second.jobs.empty() && each->second.unlinked_since < unlinked_before;
    each = goes ? (++count, record_.owners.erase(each)) : std::next(each);
  }
  return count;
}

void MemoryStore::keep_pieces(Epoch epoch, std::span<const Piece> pieces, TimePoint now) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  MemoryEdit edit{record_, claimed_};
  write_pieces(edit, pieces, now);
  record_ = std::move(edit.record());
}

std::optional<std::string> MemoryStore::pieces(const std::string& tenant, engine::PieceOwner owner,
                                               std::string_view digests) {
  const std::lock_guard lock{mutex_};
  const auto found = record_.owners.find(owner);
  std::string joined;
  for (const std::string_view digest : split_digests(digests)) {
    if (found == record_.owners.end() || found->second.tenant != tenant) return std::nullopt;
    const auto piece = found->second.pieces.find(digest);
    if (piece == found->second.pieces.end()) return std::nullopt;
    joined += *piece->second;
  }
  return joined;
}

std::vector<bool> MemoryStore::has_pieces(engine::PieceOwner owner, std::string_view digests) {
  const std::lock_guard lock{mutex_};
  const auto found = record_.owners.find(owner);
  const bool stays = found != record_.owners.end() && !found->second.is_released();
  std::vector<bool> has;
  for (const std::string_view digest : split_digests(digests)) {
    has.push_back(stays && found->second.pieces.contains(digest));
  }
  return has;
}

}  // namespace stepd::storage
