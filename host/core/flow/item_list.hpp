#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "host/core/flow/flow_step.hpp"
#include "host/core/values/parts.hpp"

namespace stepd::flow {

/// The items of a `for_each`, by their offsets in the list, which has no blanks. Of a list that is
/// stored as a part, it reads only the pieces with those items (Z4). One thread may call it.
class ItemList {
 public:
  static constexpr std::uint64_t first_offset = 1;

  /// The call is borrowed.
  explicit ItemList(const FlowCall& call);

  [[nodiscard]] bool has_item_at(std::uint64_t offset) const {
    return offset + 1 < (part_ ? part_->stored_bytes : list_.size());
  }
  /// The result is valid until the next call. The next item begins one byte behind it.
  [[nodiscard]] std::string_view item_at(std::uint64_t offset);

 private:
  const std::string_view list_;
  const std::optional<engine::StandIn> part_;
  values::PartReader parts_;
  std::uint64_t window_offset_ = 0;
  std::string window_;
};

}  // namespace stepd::flow
