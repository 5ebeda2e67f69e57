#include "base/cel/conversions.hpp"

#include <cmath>
#include <utility>

#include "base/cel/numbers.hpp"
#include "base/cel/time_value.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_value.hpp"

namespace stepd::expression {
namespace {

/// The text of a string or oversized number as from_chars takes it; otherwise empty.
std::string_view numeric_text(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::bytes) return {};
  std::string_view digits = value.type == Type::oversized ? value.json : value.string;
  evaluation.charge(digits.size());
  if (digits.starts_with('+') && !digits.starts_with("+-")) digits.remove_prefix(1);
  return digits;
}

}  // namespace

Value as_int(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::int64 || value.type == Type::timestamp) return int_value(value.int64);
  if (value.is_number()) {
    // CEL excludes the double -2^63 too.
    if (std::abs(value.number()) < 0x1p63L) {
      return int_value(static_cast<std::int64_t>(value.number()));
    }
    return evaluation.fail("{1} is out of range for an int", value);
  }
  const auto number = parse_integer<std::int64_t>(numeric_text(evaluation, value));
  return number ? int_value(*number) : evaluation.fail("cannot convert {1} to an int", value);
}

Value as_uint(Evaluation& evaluation, const Value& value) {
  if (value.is_number()) {
    if (value.number() >= 0 && value.number() < 0x1p64L) {
      return uint_value(static_cast<std::uint64_t>(value.number()));
    }
    return evaluation.fail("{1} is out of range for a uint", value);
  }
  const auto number = parse_integer<std::uint64_t>(numeric_text(evaluation, value));
  return number ? uint_value(*number) : evaluation.fail("cannot convert {1} to a uint", value);
}

Value as_double(Evaluation& evaluation, const Value& value) {
  if (value.is_number()) return double_value(static_cast<double>(value.number()));
  const std::optional<double> number = parse_double(numeric_text(evaluation, value));
  return number ? double_value(*number) : evaluation.fail("cannot convert {1} to a double", value);
}

Value as_string(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::string) return value;
  if (value.type == Type::bytes) {
    evaluation.charge(value.string.size());
    if (text::utf8_prefix(value.string) == value.string.size()) return string_value(value.string);
    return evaluation.fail("{1} are not UTF-8; use base64.encode()", value);
  }
  if (value.type == Type::null || value.is_collection()) {
    return evaluation.fail(value.type == Type::list
                               ? "cannot convert {1} to a string; use join()"
                               : "cannot convert {1} to a string; use a string, number or bool",
                           value);
  }
  if (!value.json.empty()) return string_value(value.json);
  std::string digits = scalar_text(value);
  evaluation.charge(digits.size());
  return evaluation.keep(std::move(digits));
}

Value as_bool(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::boolean) return value;
  const std::string_view word = value.type == Type::string ? value.string : "";
  for (const char* spelling : {"true", "True", "TRUE", "t", "1"}) {
    if (word == spelling) return bool_value(true);
  }
  for (const char* spelling : {"false", "False", "FALSE", "f", "0"}) {
    if (word == spelling) return bool_value(false);
  }
  return evaluation.fail("cannot convert {1} to a bool; compare it with something", value);
}

Value as_bytes(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::string || value.type == Type::bytes) return bytes_value(value.string);
  return evaluation.fail("cannot convert {1} to bytes; convert it with string() first", value);
}

std::string scalar_text(const Value& value) {
  if (value.is_time()) return time_text(value);
  if (!value.json.empty()) return std::string(value.json);
  if (value.type == Type::boolean) return value.boolean ? "true" : "false";
  if (value.type == Type::int64) return std::to_string(value.int64);
  if (value.type == Type::uint64) return std::to_string(value.uint64);
  if (std::isnan(value.real)) return "NaN";
  if (std::isinf(value.real)) return value.real < 0 ? "-Infinity" : "Infinity";
  return text::number_text(value.real);
}

}  // namespace stepd::expression
