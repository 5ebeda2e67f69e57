#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/json/json_text.hpp"
#include "host/core/definition/argument_syntax.hpp"
#include "model/definition.hpp"
#include "model/flow.hpp"
#include "model/large_value.hpp"
#include "model/outcome.hpp"
#include "model/step_state.hpp"

namespace stepd::engine {

/// A value, or why there is none.
using Resolution = std::variant<text::JsonText, Error>;

/// A variable of a loop or handler: `item`, `index`, `previous`, `error` or `output`.
struct Variable {
  std::string_view name{};
  std::string_view value{};  // JSON
};

/// What references and expressions read (J7, F1). Everything in it is borrowed.
struct Document {
  const JobDefinition& job;  // supplies `args`, `tenant` and the outer scope
  JobId id{};
  /// The output of one of the job's steps; empty if it has none.
  std::function<std::string_view(StepIndex)> output_of{};
  std::vector<Variable> variables{};  // a later one hides an earlier one of the same name
  std::optional<TimePoint> now{};     // the variable `now`, unless another one hides it (G5)
  bool names_secrets = false;         // a `$text` may hold `${secret.NAME}` (G6)
  std::vector<SyntaxSite> sites{};    // These lie in the template that is resolved (F10).
  PartSource* parts = nullptr;        // Without it, nothing can look into a stand-in (Z4).

  /// Any variable but `steps`, as JSON; empty if there is none. `buffer` may hold the result, and
  /// is empty or was last used for the same name.
  [[nodiscard]] std::string_view variable(std::string_view name, std::string& buffer) const;
  /// The output of a step of this job or of an enclosing one. Absent: there is no such step. Empty:
  /// it has no output.
  [[nodiscard]] std::optional<std::string_view> step_output(std::string_view step) const;
};

/// The value of a CEL expression.
[[nodiscard]] Resolution evaluate(std::string_view source, const Document& document,
                                  expression::Syntax syntax = expression::Syntax::plain);
/// The same for a text with `${…}` placeholders.
[[nodiscard]] Resolution evaluate_text(std::string_view source, const Document& document,
                                       expression::Syntax syntax = expression::Syntax::plain);
/// The same for an expression that must be true or false.
[[nodiscard]] std::variant<bool, Error> evaluate_condition(std::string_view source,
                                                           const Document& document);

/// What a step's conditions have decided, and what that has cost in the units of F1.
struct Chosen {
  std::variant<Choice, Error> result{};
  std::size_t cost = 0;
};

/// Evaluates the conditions until one holds; an empty one always does. The choice lists the values
/// that they read, up to 1 KiB (F2).
[[nodiscard]] Chosen choose(std::span<const std::string_view> conditions, const Document& document);

/// An object of variables that holds only the values on these paths (F7).
[[nodiscard]] std::string project(const Document& document, std::span<const ValuePath> paths);

/// Returns the error as a handler, a `finally` or a function sees it.
[[nodiscard]] std::string error_json(const Error& error);

/// Absent unless a computed value nests too deep. Loops could deepen one without end.
[[nodiscard]] std::optional<Error> nesting_error(std::string_view json);

/// The template with its references and expressions replaced by their values and `$literal`
/// unwrapped; every other byte stays as it was sent. Results are not searched again. A result of
/// more than `bytes_max` bytes is an error, because references multiply.
[[nodiscard]] Resolution resolve_template(std::string_view json, const Document& document,
                                          std::size_t bytes_max = Limits{}.inline_args_bytes_max);

}  // namespace stepd::engine
