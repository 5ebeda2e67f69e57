#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "base/json/json_text.hpp"
#include "host/core/definition/value_reads.hpp"
#include "model/large_value.hpp"

namespace stepd::values {

struct CutRules {
  std::size_t large_bytes = engine::large_value_bytes();
  const engine::ValueReads* reads = nullptr;  // What these look into stays, up to the next size.
  std::size_t readable_bytes = engine::readable_bytes_max;
  bool is_template =
      false;  // References, expressions and secrets stay, and so does what holds them.
};

/// Takes a part, and returns its stand-in, of which it sets the owner and the digest.
using KeepPart = std::function<engine::StandIn(std::string part, engine::StandIn described)>;

/// Replaces the long strings, lists and maps of a large value with stand-ins (Z1). An object of a
/// few fields keeps them in sight. The result has no blanks, unless the value is not large.
[[nodiscard]] text::JsonText with_stand_ins(const text::JsonText& json, const CutRules& rules,
                                            const KeepPart& keep);

}  // namespace stepd::values
