#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "base/cel/insertion.hpp"
#include "model/definition.hpp"
#include "model/outcome.hpp"

/// Knows which arguments of the bundled step types are written in a language of their own, where
/// an inserted value could be taken for a part of that language (F10).
namespace stepd::engine {

/// An expression or a reference in a step's `args`.
struct SyntaxSite {
  std::string_view json{};  // This lies inside the step's `args`.
  expression::Syntax syntax = expression::Syntax::plain;
  bool is_filter_value = false;  // A MongoDB filter compares a field with it.
};

[[nodiscard]] std::vector<SyntaxSite> syntax_sites(const StepDefinition& step);

/// Returns the value for `JobDefinition::escapes_insertions`: whether it makes a difference to a
/// step of the job or of its bodies.
[[nodiscard]] bool needs_escaping(const JobDefinition& job);

/// Returns an error if MongoDB would take the value for a query operator.
[[nodiscard]] std::optional<Error> operator_error(const SyntaxSite& site, std::string_view value);

}  // namespace stepd::engine
