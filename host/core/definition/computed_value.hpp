#pragma once

#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "base/cel/expression.hpp"
#include "model/definition.hpp"

/// Computes the type, id, correlation id or key of what a webhook or a broker's source receives.
namespace stepd::engine {

using ComputedValue = std::variant<std::string, expression::Expression>;

/// The message names the field and the fact, such as "id is empty".
class BadComputedValue final : public std::runtime_error {
 public:
  BadComputedValue(std::string_view field, const std::string& fact)
      : std::runtime_error(std::string(field) + " " + fact) {}
};

/// Evaluates values over one received body. Every function throws BadComputedValue.
class ValueEvaluator {
 public:
  ValueEvaluator(expression::Variables variables, std::size_t body_bytes, const Limits& limits)
      : variables_(std::move(variables)),
        body_bytes_(body_bytes),
        bytes_max_(limits.name_bytes_max) {}

  /// Null gives an empty text.
  [[nodiscard]] std::string text_of(const ComputedValue& value, std::string_view field) const;
  /// Is like `text_of`, but refuses an empty text.
  [[nodiscard]] std::string needed(const ComputedValue& value, std::string_view field) const;
  [[nodiscard]] text::JsonText json_of(const expression::Expression& source,
                                       std::string_view field) const;
  /// An error does not count as false, or a mistake in the condition would drop everything.
  [[nodiscard]] bool holds(const expression::Expression& condition) const;

 private:
  [[nodiscard]] std::string evaluated(const expression::Expression& source,
                                      std::string_view field) const;

  expression::Variables variables_;
  std::size_t body_bytes_;
  std::size_t bytes_max_;
};

/// Senders name their events as they like, such as `orders/create`, `waitlistEntry.created`,
/// or `v2.core.account[identity].updated`.
[[nodiscard]] std::string as_message_type(std::string name);

/// Returns how deeply a received body may be nested, so that jobs can hold it.
[[nodiscard]] std::size_t received_depth_max(const Limits& limits);

/// Returns the size of the largest received body that can become an event.
[[nodiscard]] std::size_t event_data_bytes_max(const Limits& limits);

}  // namespace stepd::engine
