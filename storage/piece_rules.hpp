#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "storage/store.hpp"

/// The rules for the pieces of large values (Z3), written once for all backends.
///
/// An owner is *unlinked* until a job is linked to it. It is *released* when it loses its last
/// link, or has stayed unlinked for too long. `Store::expire` removes the pieces of a released
/// owner, and then the owner. Only a new piece makes it unlinked again.
namespace stepd::storage {

/// One transaction removes so many pieces at most, and one snapshot reads so many.
inline constexpr std::size_t pieces_at_once = 128;

/// A backend's rows of owners and links, within one transaction.
class OwnerRows {
 public:
  virtual ~OwnerRows() = default;

  /// Says whether the tenant has this owner, and it is not released.
  [[nodiscard]] virtual bool has_owner(std::string_view tenant, engine::PieceOwner owner) = 0;
  /// Does nothing unless the job exists and its tenant has the owner.
  virtual void link(JobId job, engine::PieceOwner owner) = 0;
  /// Makes an owner that is missing or released unlinked, and dates an unlinked one.
  virtual void touch(std::string_view tenant, engine::PieceOwner owner, TimePoint now) = 0;
  /// Leaves out a piece that its owner has.
  virtual void insert(const Piece& piece) = 0;
};

/// Implements `Store::keep_pieces`.
void write_pieces(OwnerRows& rows, std::span<const Piece> pieces, TimePoint now);

/// Links the job to the owners that a record of it names.
void link_owners(OwnerRows& rows, JobId job, std::string_view record);
/// Does the same for a record of a new job, which it refuses if one of the owners is gone.
void require_owners(OwnerRows& rows, JobId job, std::string_view tenant, std::string_view record);

/// Returns the checksum of a piece's row (D10).
[[nodiscard]] std::int64_t checksum_of_piece(std::string_view digest, std::string_view bytes);

/// Divides joined digests into groups of `count`.
[[nodiscard]] std::vector<std::string_view> split_digests(std::string_view digests,
                                                          std::size_t count = 1);

}  // namespace stepd::storage
