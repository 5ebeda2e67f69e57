#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace stepd::text {

/// A JSON value that is used as a name, such as a correlation id, a queue's key or a tag.
struct ValueName {
  /// A string's content. All spellings of one number have one text: 42.0 and 4.2e1 give "42".
  std::string text{};
  /// Releases up to 16cae557 named a number as it was written, so stored work may have one of these
  /// names: the number as written, `text`, and for a whole number `text` with ".0". They are in the
  /// order in which to look them up. A string has none.
  std::vector<std::string> spellings{};
};

/// `json` is valid and has no surrounding blanks. Any value but a string or number gives its JSON.
[[nodiscard]] ValueName value_name(std::string_view json);

}  // namespace stepd::text
