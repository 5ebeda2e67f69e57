#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <string>
#include <utility>
#include <vector>

#include "base/cel/conversions.hpp"
#include "base/cel/functions.hpp"
#include "base/cel/numbers.hpp"
#include "base/encoding/hexadecimal.hpp"

namespace stepd::expression {
namespace {

constexpr int precision_max = 100;

/// What `%s` makes of a value; a string or a failure.
Value shown_value(Evaluation& evaluation, const Value& value, std::size_t depth) {
  if (value.type == Type::null) return string_value("null");
  if (!value.is_collection()) return as_string(evaluation, value);
  if (depth == nesting_max) {
    return evaluation.fail("the value nests more than [1] lists or maps; use to_json()",
                           uint_value(nesting_max));
  }
  const bool is_map = value.type == Type::map;
  std::vector<std::pair<std::string_view, std::string_view>> entries;
  for (std::size_t position = 0; value.collection->has_position(position); ++position) {
    const Value item = shown_value(evaluation, value.collection->at(position), depth + 1);
    if (item.failed()) return item;
    const Value key = is_map ? as_string(evaluation, value.collection->key_at(position)) : Value{};
    evaluation.charge(operation_cost + key.string.size() + item.string.size());
    entries.emplace_back(key.string, item.string);
  }
  if (is_map) std::ranges::sort(entries);
  std::string shown = is_map ? "{" : "[";
  std::string_view separator;
  for (const auto& [key, item] : entries) {
    shown.append(std::exchange(separator, ", ")).append(key).append(is_map ? ": " : "") += item;
  }
  return evaluation.keep(std::move(shown += is_map ? '}' : ']'));
}

template <typename Number, typename... How>
std::string digits_of(Number number, How... how) {
  std::array<char, 512> buffer{};  // The largest double has 309 digits before the point.
  return {buffer.data(), std::to_chars(buffer.begin(), buffer.end(), number, how...).ptr};
}

/// What `%b`, `%o`, `%x` and `%X` make of a value.
Value in_base(Evaluation& evaluation, const Value& value, char letter) {
  const int power = letter == 'b' ? 1 : (letter == 'o' ? 3 : 4);
  std::string digits;
  if (value.type == Type::int64) {
    digits = digits_of(value.int64, 1 << power);
  } else if (value.type == Type::uint64) {
    digits = digits_of(value.uint64, 1 << power);
  } else if (value.type == Type::boolean && letter == 'b') {
    digits = value.boolean ? "1" : "0";
  } else if ((value.type == Type::string || value.type == Type::bytes) && power == 4) {
    digits = text::hexadecimal(value.string);
  } else {
    return evaluation.fail("%b, %o and %x need an integer, not {1}; use %s", value);
  }
  for (char& digit : digits) {
    if (letter == 'X' && digit >= 'a') digit = static_cast<char>(digit - 'a' + 'A');
  }
  return evaluation.keep(std::move(digits));
}

Value converted(Evaluation& evaluation, const Value& value, char letter, int precision) {
  if (letter == 's') return shown_value(evaluation, value, 0);
  if (letter != 'd' && letter != 'e' && letter != 'f') return in_base(evaluation, value, letter);
  if (!value.is_number()) {
    return evaluation.fail("%d, %e and %f need a number, not {1}; use %s", value);
  }
  if (letter == 'd' || !std::isfinite(value.number())) return as_string(evaluation, value);
  const auto notation = letter == 'f' ? std::chars_format::fixed : std::chars_format::scientific;
  return evaluation.keep(digits_of(value.number(), notation, precision));
}

}  // namespace

Value call_format(const Call& call) {
  Evaluation& evaluation = call.evaluation;
  std::string_view rest = call.first.string;
  evaluation.charge(rest.size());
  std::string formatted;
  std::size_t used = 0;
  for (std::size_t mark = rest.find('%'); mark != std::string_view::npos; mark = rest.find('%')) {
    formatted += rest.substr(0, mark);
    rest.remove_prefix(mark + 1);
    if (rest.starts_with('%')) {
      formatted += '%';
      rest.remove_prefix(1);
      continue;
    }
    const std::size_t end = rest.starts_with('.') ? rest.find_first_not_of("0123456789", 1) : 0;
    const auto precision = end == 0 ? 6 : parse_integer<int>(rest.substr(1, end - 1));
    if (end >= rest.size() || rest.find_first_of("sdfebxXo", end) != end || !precision ||
        *precision > precision_max) {
      return evaluation.fail(
          "{1} has an unknown clause; use %s, %d, %f, %.2f, %e, %x, %X, %o, %b or %%", call.first);
    }
    if (!call.second.collection->has_position(used)) {
      return evaluation.fail("{1} has more clauses than the list has items; add an item for each",
                             call.first);
    }
    const Value part =
        converted(evaluation, call.second.collection->at(used++), rest[end], *precision);
    if (part.failed()) return part;
    evaluation.charge(operation_cost + part.string.size());
    formatted += part.string;
    rest.remove_prefix(end + 1);
  }
  return evaluation.keep(std::move(formatted.append(rest)));
}

}  // namespace stepd::expression
