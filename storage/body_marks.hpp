#pragma once

#include <cstddef>
#include <cstdint>

#include "model/child.hpp"

/// The marks of a step with bodies, as the SQL stores keep them in one column (B1).
namespace stepd::storage {

/// Bodies nest eight deep. The bound keeps a damaged row from making a reader loop.
inline constexpr std::size_t ancestors_max = 16;

/// SQL tests this bit, too.
inline constexpr std::int64_t nested_bit = 1;

/// The bits are part of the record: append only.
[[nodiscard]] std::int64_t bits_of(const engine::BodyMarks& marks);
[[nodiscard]] engine::BodyMarks marks_in(std::int64_t bits);

}  // namespace stepd::storage
