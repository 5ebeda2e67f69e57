#pragma once

#include "storage/piece_rules.hpp"
#include "storage/sqlite/database.hpp"

namespace stepd::storage::sqlite {

/// Writes pieces, their owners and their links within a transaction of the caller's.
class PieceRows final : public OwnerRows {
 public:
  explicit PieceRows(Database& database);

  /// Removes the job's links, and releases the owners that have no others.
  void unlink(JobId job);
  /// Releases the owners that have been unlinked since before this time.
  void release_unlinked(TimePoint before);
  /// Removes up to `limit` released owners and pieces of theirs, and returns how many.
  std::size_t sweep(std::size_t limit);

 private:
  bool has_owner(std::string_view tenant, engine::PieceOwner owner) override;
  void link(JobId job, engine::PieceOwner owner) override;
  void touch(std::string_view tenant, engine::PieceOwner owner, TimePoint now) override;
  void insert(const Piece& piece) override;

  Database& database_;
  Statement has_owner_;
  Statement link_;
  Statement mark_linked_;
  Statement touch_;
  Statement insert_;
  Statement has_links_;
  Statement release_;
  Statement unlink_;
  Statement release_unlinked_;
  Statement first_released_;
  Statement delete_pieces_;
  Statement delete_owner_;
};

/// Appends what `Reader::pieces` returns, or returns false.
[[nodiscard]] bool append_pieces(Database& database, std::string& joined, const std::string& tenant,
                                 engine::PieceOwner owner, std::string_view digests);
/// Implements `Reader::has_pieces`.
[[nodiscard]] std::vector<bool> find_pieces(Database& database, engine::PieceOwner owner,
                                            std::string_view digests);

}  // namespace stepd::storage::sqlite
