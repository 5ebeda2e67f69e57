#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/cel/insertion.hpp"
#include "base/json/json_text.hpp"
#include "base/time/instant.hpp"

/// A subset of CEL, the Common Expression Language (https://github.com/google/cel-spec), over JSON
/// text (F1).
namespace stepd::expression {

inline constexpr std::size_t source_bytes_max = std::size_t{4} << 10U;
/// Bytes read or built, plus 16 for each operation and macro iteration.
inline constexpr std::size_t cost_max = std::size_t{4} << 20U;

/// An expression or a reference that needs the content of a stand-in fails with this.
inline constexpr std::string_view large_value_refusal =
    "it looks into a value of more than 1 MiB, which can only be passed on whole; have a step "
    "return what is needed in a small field";

/// The source is not CEL, or is outside the subset.
struct SyntaxError {
  std::size_t offset = 0;  // in bytes, from the start of the source
  std::string message{};   // the fact and the remedy, without the position
};

/// Overflow, a missing field, a type mismatch, or a cost over the limit.
struct EvaluationError {
  std::string message{};
};

/// A free variable and the constant field names that follow it. `a.b['c'][0].d` reads {a, b, c}:
/// the path ends at the first index that is not a string literal. Macro variables are not listed.
struct Read {
  std::vector<std::string> path{};
  bool is_test = false;  // the whole path is the argument of has()
  friend bool operator==(const Read&, const Read&) = default;
};

/// Returns a variable's value as valid JSON that outlives the evaluation, or an empty text if there
/// is no such variable.
using Variables = std::function<std::string_view(std::string_view name)>;

/// The timestamp `now`, unless a variable of that name hides it (G5).
using Present = std::optional<text::Instant>;

/// The result of an evaluation, and what it has cost in the units of `cost_max`.
struct Metered {
  std::variant<text::JsonText, EvaluationError> result{};
  std::size_t cost = 0;
};

/// A parsed expression. It is immutable and cheap to copy; any thread may evaluate it.
class Expression {
 public:
  /// With a syntax, an expression that joins strings is evaluated as a text of that language.
  [[nodiscard]] static std::variant<Expression, SyntaxError> parse(std::string_view source,
                                                                   Syntax syntax = Syntax::plain);
  /// Parses a text with `${…}` placeholders, which evaluates to a string. `$${` stands for `${`.
  [[nodiscard]] static std::variant<Expression, SyntaxError> parse_text(
      std::string_view source, Syntax syntax = Syntax::plain);
  /// The same for a text in which a whole placeholder `${secret.NAME}` names a secret. If it has
  /// one, it evaluates to the form that secret_text.hpp describes.
  [[nodiscard]] static std::variant<Expression, SyntaxError> parse_secret_text(
      std::string_view source, Syntax syntax = Syntax::plain);

  /// In source order, without repeats.
  [[nodiscard]] const std::vector<Read>& reads() const;
  /// Says whether it only yields the value of its one read.
  [[nodiscard]] bool is_path() const;
  /// The names of the secrets, which are not among the reads.
  [[nodiscard]] std::vector<std::string> secrets() const;

  /// Whether it is a text with a value after its start.
  [[nodiscard]] bool inserts_values() const;

  /// The result as JSON without blanks. Parts of variables that pass through keep every digit.
  [[nodiscard]] std::variant<text::JsonText, EvaluationError> evaluate(const Variables& variables,
                                                                       Present now = {}) const;
  /// The same with its cost. The first `free_scan_bytes` that are scanned in variables cost
  /// nothing, which lets an expression pick parts out of a variable that is larger than `cost_max`.
  [[nodiscard]] Metered evaluate_metered(const Variables& variables, Present now = {},
                                         std::size_t free_scan_bytes = 0) const;

 private:
  struct Parsed;
  explicit Expression(std::shared_ptr<const Parsed> parsed) : parsed_(std::move(parsed)) {}

  std::shared_ptr<const Parsed> parsed_;  // owned by every copy
};

}  // namespace stepd::expression
