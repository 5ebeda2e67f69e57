#pragma once

#include <optional>
#include <string_view>

#include "model/large_value.hpp"

namespace stepd::storage {

/// A piece of a large value that is to be stored (Z3). It borrows its texts.
struct Piece {
  std::string_view tenant{};
  engine::PieceOwner owner{};
  std::optional<engine::JobId> job{};  // See NewPieces.
  std::string_view digest{};
  std::string_view bytes{};
};

}  // namespace stepd::storage
