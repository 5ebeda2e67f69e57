#pragma once

#include <bitset>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/problem.hpp"
#include "base/schema/step_schema.hpp"

namespace stepd::text {

/// Checks a value against a JSON Schema (2020-12, the keywords named in this room's README) and
/// fills in the defaults of absent members, once, in place. `pointer` is where the value stands;
/// it prefixes the problems' pointers. While `references_fit` is set, a `{"$ref": …}` object is
/// taken for any type and a `{"$literal": …}` for what it holds.
struct SchemaCheck {
  std::string pointer{};
  bool references_fit = false;
  bool secrets_fit = false;    // likewise a `{"$secret": NAME}`
  bool stand_ins_fit = false;  // likewise a stand-in for a large value
};
struct SchemaVerdict {
  std::vector<Problem> problems{};
  bool completed = false;  // a default was filled in
};
[[nodiscard]] SchemaVerdict check_and_complete(boost::json::value& value, const StepSchema& schema,
                                               const SchemaCheck& how);
/// The same for a schema that is looked at once: its patterns are compiled for this check.
[[nodiscard]] SchemaVerdict check_and_complete(boost::json::value& value,
                                               const boost::json::value& schema,
                                               const SchemaCheck& how);

/// The defaults of a schema that do not fit the property which they stand in. The pointers lead
/// into the schema.
[[nodiscard]] std::vector<Problem> unfit_defaults(const boost::json::value& schema);

/// Some of JSON's types, a bit for each.
using JsonTypes = std::bitset<7>;

/// What a value that fits the schema can have at this place, a path of members and elements. None:
/// nothing is ever there.
[[nodiscard]] JsonTypes types_at(const boost::json::value& schema,
                                 std::span<const std::string> path);
[[nodiscard]] JsonTypes types_of(const boost::json::value& value);

/// "a text or null".
[[nodiscard]] std::string in_words(const JsonTypes& types);

/// What a step type's schema holds that would not be checked, each with its place: keywords unknown
/// or not supported, and values a keyword does not take. A plugin using them is refused.
[[nodiscard]] std::vector<std::string> unsupported_keywords(const boost::json::value& schema);

/// Removes the patterns that cannot be checked, so that the schema accepts more.
void drop_unusable_patterns(boost::json::value& schema);

/// The first pattern of a schema that cannot be checked, with its place, the reason and the remedy;
/// empty: all can.
[[nodiscard]] std::string unusable_pattern(const boost::json::value& schema);

}  // namespace stepd::text
