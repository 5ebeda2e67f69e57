#include "host/core/definition/computed_value.hpp"

#include <algorithm>

#include "base/json/json_cursor.hpp"
#include "model/message.hpp"
#include "model/name_check.hpp"

namespace stepd::engine {

std::string ValueEvaluator::text_of(const ComputedValue& value, std::string_view field) const {
  const auto* computed = std::get_if<expression::Expression>(&value);
  std::string result = computed ? evaluated(*computed, field) : std::get<std::string>(value);
  if (result.size() > bytes_max_) {
    throw BadComputedValue(field, "has " + std::to_string(result.size()) +
                                      " bytes, and the limit is " + std::to_string(bytes_max_));
  }
  if (!is_printable(result)) throw BadComputedValue(field, "contains a control character");
  return result;
}

std::string ValueEvaluator::needed(const ComputedValue& value, std::string_view field) const {
  std::string result = text_of(value, field);
  if (result.empty()) throw BadComputedValue(field, "is empty");
  return result;
}

text::JsonText ValueEvaluator::json_of(const expression::Expression& source,
                                       std::string_view field) const {
  // The second half pays for scanning nested parts again.
  auto metered = source.evaluate_metered(variables_, {}, 2 * body_bytes_);
  if (const auto* error = std::get_if<expression::EvaluationError>(&metered.result)) {
    throw BadComputedValue(field, "cannot be evaluated (" + error->message + ")");
  }
  return std::get<text::JsonText>(std::move(metered.result));
}

bool ValueEvaluator::holds(const expression::Expression& condition) const {
  const text::JsonText result = json_of(condition, "if");
  if (result.view() != "true" && result.view() != "false") {
    throw BadComputedValue("if", "is neither true nor false");
  }
  return result.view() == "true";
}

std::string ValueEvaluator::evaluated(const expression::Expression& source,
                                      std::string_view field) const {
  const text::JsonText result = json_of(source, field);
  const std::string_view json = result.view();
  using Kind = text::JsonCursor::Kind;
  const Kind kind = text::JsonCursor(json).kind();
  if (kind == Kind::string) return text::unquoted(json);
  if (kind == Kind::number) return std::string(json);
  if (kind != Kind::null) throw BadComputedValue(field, "is neither a string nor a number");
  return {};
}

std::string as_message_type(std::string name) {
  for (char& letter : name) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  std::ranges::replace(name, '/', '.');
  std::ranges::replace(name, '-', '_');
  std::ranges::replace(name, '[', '.');
  std::erase(name, ']');
  return name;
}

std::size_t received_depth_max(const Limits& limits) {
  // A job's arguments or a step's output will hold the body, and a loop or race may hold those.
  constexpr std::size_t wrapping_levels = 16;
  return limits.json_depth_max - std::min(wrapping_levels, limits.json_depth_max / 2);
}

std::size_t event_data_bytes_max(const Limits& limits) {
  // The output of `wait.event` holds the body and the event's id, which may be escaped.
  const std::size_t reserve = std::min(limits.inline_output_max() / 2, 8 * limits.name_bytes_max);
  return std::min(message_limits::body_bytes_max, limits.inline_output_max() - reserve);
}

}  // namespace stepd::engine
