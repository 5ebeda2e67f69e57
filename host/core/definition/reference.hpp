#pragma once

#include <string>
#include <vector>

#include "base/json/problem.hpp"

namespace boost::json {
class value;
}

namespace stepd::engine {

/// A reference as it stands in a document: where, and what it points at.
struct Reference {
  std::string pointer{};  // where in the arguments: "/memo"
  std::string target{};   // "/steps/out/output/receipt"
  bool has_default = false;
};

/// A `$cel` or `$text` object.
struct EmbeddedExpression {
  std::string pointer{};
  std::string source{};
  bool is_text = false;
  std::vector<std::string> secrets{};  // that its placeholders name, once they have been marked
};

/// All references in a value, `$literal` apart; problems for malformed ones (a `$ref` with another
/// member than `$default` beside it, or one that is no JSON pointer).
struct References {
  std::vector<Reference> found{};
  std::vector<Reference> secrets{};               // the target is the name
  std::vector<EmbeddedExpression> expressions{};  // also where they count as data (F9)
  std::vector<text::Problem> problems{};
  /// Plain strings with `${NAME…}`, which only `$text` evaluates. The target is NAME.
  std::vector<Reference> placeholders{};
};
[[nodiscard]] References references_in(const boost::json::value& value,
                                       bool with_expressions = false);

/// The warning about one of `References::placeholders`; `pointer` is that of the searched value.
[[nodiscard]] text::Problem placeholder_warning(const Reference& placeholder,
                                                const std::string& pointer);

}  // namespace stepd::engine
