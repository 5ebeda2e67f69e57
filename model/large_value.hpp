#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/stand_in.hpp"
#include "model/id.hpp"

/// A record holds a large value as JSON in which stand-ins take the place of its long strings,
/// lists and maps. These are its parts, and a part may hold further stand-ins. A store keeps each
/// part in pieces, which are named by their owner and their content (Z1 to Z3).
namespace stepd::engine {

/// The size of a piece is part of the stored format.
inline constexpr std::size_t piece_bytes = std::size_t{32} << 10U;
inline constexpr std::size_t digest_bytes = 32;

/// An expression can look into every value of this size, and no budget counts one (Z4, Z6).
inline constexpr std::size_t readable_bytes_max = std::size_t{1} << 20U;

/// Returns the size from which a value is stored in parts.
[[nodiscard]] std::size_t large_value_bytes();

/// Pieces live and die together with their owner. The calls of a tree of jobs share one, and the
/// arguments of each submitted job have another.
struct PieceOwner {
  std::int64_t value = 0;
  friend auto operator<=>(const PieceOwner&, const PieceOwner&) = default;
};

struct StandIn {
  using Kind = text::PartKind;
  PieceOwner owner{};
  std::string digest{};          // This is the SHA-256 of the part's topmost piece.
  std::size_t stored_bytes = 0;  // The part has this size while its own stand-ins are in it.
  std::size_t whole_bytes = 0;
  Kind kind = Kind::string;
  std::size_t count = 0;  // A list has so many elements, and an object so many fields.
  std::set<PieceOwner> inner_owners{};  // The stand-ins inside the part have these further owners.
  friend bool operator==(const StandIn&, const StandIn&) = default;
};

[[nodiscard]] std::string to_json(const StandIn& stand_in);

/// Returns the stand-in with which the text begins, if it does.
[[nodiscard]] std::optional<StandIn> parse_stand_in(std::string_view json);

struct PlacedStandIn {
  std::size_t begin = 0;
  std::size_t end = 0;
  StandIn stand_in{};
};
/// Returns the stand-ins of a JSON text or of an encoded record, in their order.
[[nodiscard]] std::vector<PlacedStandIn> stand_ins_in(std::string_view bytes);

/// Returns the owners that must stay for as long as these bytes do.
[[nodiscard]] std::set<PieceOwner> owners_named_in(std::string_view bytes);

/// Returns the size that the text has once its stand-ins are filled in.
[[nodiscard]] std::size_t whole_size(std::string_view json);

/// Says whether the text has parts, or is to get some.
[[nodiscard]] inline bool is_large_value(std::string_view json) {
  return json.size() >= large_value_bytes() || text::has_stand_in(json);
}

/// Gives the code that may read the store access to parts.
class PartSource {
 public:
  virtual ~PartSource() = default;
  /// Returns the part with its own stand-ins. Throws StoreError and DamagedRecord.
  [[nodiscard]] virtual std::string text_of(const StandIn& part) = 0;
};

/// Bytes that are to be stored. Each digest names the next `piece_bytes` of them.
struct NewPieces {
  std::string tenant{};
  PieceOwner owner{};
  std::optional<JobId> job{};  // This outermost job keeps the owner alive. Absent: none does yet.
  std::string bytes{};
  std::string digests{};
};

struct Outcome;

/// Replaces the large values of a call's outcome before the engine gets it (Z2).
class OutcomeCutter {
 public:
  virtual ~OutcomeCutter() = default;
  /// Returns what must be stored first. If it throws, as `PartSource` does, it may be called again.
  [[nodiscard]] virtual std::vector<NewPieces> cut(Outcome& outcome) = 0;
};

}  // namespace stepd::engine
