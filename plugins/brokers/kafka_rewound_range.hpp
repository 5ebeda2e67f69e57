#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace brokers {

/// The offsets of one partition whose records run again after a rewind (M32). The range is the
/// metadata of the partition's committed offset, so Kafka stores both in one step.
struct RewoundRange {
  std::string rewind{};  // This id has no blank.
  std::int64_t from = 0;
  std::int64_t until = 0;

  [[nodiscard]] bool contains(std::int64_t offset) const {
    return from <= offset && offset < until;
  }
};

/// Returns "stepd", or "stepd rewind ID FROM UNTIL" unless the range is empty.
[[nodiscard]] std::string offset_metadata(const RewoundRange& range);

/// Returns nothing if another program has committed the offset.
[[nodiscard]] std::optional<RewoundRange> rewound_range_in(std::string_view metadata);

}  // namespace brokers
