#pragma once

#include <boost/json/object.hpp>
#include <optional>
#include <string>
#include <string_view>

namespace remote {

/// The fields of an answer. `output` and `checkpoint` stay as the server wrote them, so that their
/// numbers keep every digit; they may be JSON that stepd cannot store.
struct AnswerFields {
  boost::json::object others{};
  std::optional<std::string> output{};
  std::optional<std::string> checkpoint{};
};

/// Splits a JSON object; any other JSON value has no fields. Returns nothing if the text is not
/// JSON. A value that stepd cannot store, such as half a surrogate pair or NaN, still counts as
/// JSON: among the other fields, bad characters are replaced and bad values are left out.
[[nodiscard]] std::optional<AnswerFields> fields_of(std::string_view text);

}  // namespace remote
