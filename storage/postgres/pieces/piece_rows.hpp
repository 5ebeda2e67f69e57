#pragma once

#include <optional>
#include <string>

#include "storage/piece_rules.hpp"
#include "storage/postgres/row_cache.hpp"

namespace stepd::storage::postgres {

/// Writes pieces, their owners and their links within one transaction, which may be shared.
/// Construct it after `JobRows` and before `JobRemoval`, so that its statements lie between theirs.
class PieceRows final : public OwnerRows {
 public:
  explicit PieceRows(RowBuffer& buffer);

 private:
  bool has_owner(std::string_view tenant, engine::PieceOwner owner) override;
  void link(JobId job, engine::PieceOwner owner) override { link_.add(job, owner); }
  void touch(std::string_view tenant, engine::PieceOwner owner, TimePoint now) override;
  void insert(const Piece& piece) override;

  RowBuffer& buffer_;
  BulkStatement touch_;
  BulkStatement insert_;
  BulkStatement link_;
  Cache<engine::PieceOwner, std::optional<std::string>> tenants_;  // Released owners have none.
};

/// Queues a query that has a row if `Store::expire` has pieces to remove.
[[nodiscard]] Rows send_piece_search(Connection& connection, Epoch epoch, const Expiry& expiry);
/// Queues the release of the owners that `Expiry::unlinked_before` names.
void release_unlinked(RowBuffer& buffer, const Expiry& expiry);
/// Removes up to `limit` released owners and pieces of theirs, and returns how many.
[[nodiscard]] std::size_t sweep_pieces(RowBuffer& buffer, std::size_t limit);

}  // namespace stepd::storage::postgres
