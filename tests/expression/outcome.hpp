#pragma once

#include <string>
#include <string_view>
#include <variant>

#include "base/cel/expression.hpp"

namespace stepd::tests {

using ParseResult = std::variant<expression::Expression, expression::SyntaxError>;

/// The result as JSON, "error: MESSAGE" or "refused at OFFSET: MESSAGE". The only variable is
/// `args`.
inline std::string outcome_of(const ParseResult& parsed, std::string_view args) {
  if (const auto* error = std::get_if<expression::SyntaxError>(&parsed)) {
    return "refused at " + std::to_string(error->offset) + ": " + error->message;
  }
  const auto result = std::get<expression::Expression>(parsed).evaluate(
      [&](std::string_view name) { return name == "args" ? args : std::string_view{}; });
  if (const auto* error = std::get_if<expression::EvaluationError>(&result)) {
    return "error: " + error->message;
  }
  return std::get<text::JsonText>(result).text();
}

inline std::string outcome(std::string_view source, std::string_view args = "{}") {
  return outcome_of(expression::Expression::parse(source), args);
}

inline std::string text_outcome(std::string_view source, std::string_view args = "{}") {
  return outcome_of(expression::Expression::parse_text(source), args);
}

inline std::string repeated(std::string_view part, std::size_t count) {
  std::string whole;
  for (std::size_t done = 0; done < count; ++done) whole += part;
  return whole;
}

/// A source and its outcome, or the start of the outcome.
struct OutcomeRow {
  std::string source;
  std::string expected;
};

}  // namespace stepd::tests
