#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json/json_text.hpp"
#include "model/large_value.hpp"
#include "storage/store.hpp"

/// A part of several pieces is a hash tree (Merkle, 1987). The digests of its pieces, joined, are
/// stored as a part in turn, until one piece is left. So a list that grows keeps its earlier
/// pieces.
namespace stepd::values {

/// Returns the levels of the tree for `text.bytes`. The last one's digest names the part.
[[nodiscard]] std::vector<engine::NewPieces> pieces_of(engine::NewPieces text);

/// Reads the parts of one tenant. One thread at a time may call it. All its functions throw
/// StoreError, and DamagedRecord if a piece is missing.
class PartReader final : public engine::PartSource {
 public:
  /// The reader is borrowed.
  PartReader(storage::Reader& reader, std::string tenant)
      : reader_(reader), tenant_(std::move(tenant)) {}

  [[nodiscard]] std::string text_of(const engine::StandIn& part) override;

  struct Range {
    std::size_t offset = 0;
    std::size_t size = 0;  // The range ends with the part at the latest.
  };
  /// Returns a range of `text_of`, and reads only the pieces that have it.
  [[nodiscard]] std::string text_of(const engine::StandIn& part, Range range);

  /// Returns the JSON without stand-ins.
  [[nodiscard]] text::JsonText filled(const text::JsonText& json);

  /// Returns the owners of the parts that have been read whole, by their digests.
  [[nodiscard]] const std::map<std::string, engine::PieceOwner>& seen() const { return seen_; }

 private:
  [[nodiscard]] std::string read(const engine::StandIn& part, std::size_t level_bytes, Range range);

  storage::Reader& reader_;
  std::string tenant_;
  std::map<std::string, engine::PieceOwner> seen_;
};

}  // namespace stepd::values
