#include "plugins/mongodb/extended_json.hpp"

#include <bson/bson.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <optional>
#include <stepd/json_text.hpp>
#include <string>
#include <system_error>
#include <vector>

#include "base/time/zoned_time.hpp"
#include "plugins/databases/connection.hpp"

namespace mongodb {
namespace {

using databases::SqlError;
using databases::Trouble;
using stepd::detail::JsonView;

constexpr std::size_t shown_max = 100;

/// The number, if the whole text is one of this type.
template <class Number>
[[nodiscard]] std::optional<Number> parse_whole_text(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  Number number{};
  const char* const end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), text.data() + text.size(), number);
  return read.ec == std::errc{} && read.ptr == end ? std::optional{number} : std::nullopt;
}

template <class Number>
[[nodiscard]] bool is_number_of_type(const std::string& text) {
  return parse_whole_text<Number>(text).has_value();
}

[[nodiscard]] bool has_only(std::string_view text, std::string_view characters) {
  return text.find_first_not_of(characters) == std::string_view::npos;
}
[[nodiscard]] bool is_hexadecimal(std::string_view text) {
  return has_only(text, "0123456789abcdefABCDEF");
}

[[nodiscard]] bool is_decimal(const std::string& text) {
  // libbson stops at a zero byte, and wraps an exponent beyond 32 bits around.
  const std::size_t mark = text.find_first_of("eE");
  if (mark != std::string::npos && !is_number_of_type<std::int16_t>(text.substr(mark + 1))) {
    return false;
  }
  bson_decimal128_t decimal{};
  return text.find('\0') == std::string::npos &&
         bson_decimal128_from_string(text.c_str(), &decimal);
}

[[nodiscard]] bool is_object_id(const std::string& text) {
  return text.size() == 24 && is_hexadecimal(text);
}

[[nodiscard]] bool is_uuid(const std::string& text) {
  std::string digits = text;
  std::erase(digits, '-');
  return digits.size() == 32 && is_hexadecimal(digits);
}

[[nodiscard]] bool is_binary_subtype(const std::string& text) {
  return text.size() <= 2 && is_hexadecimal(text);
}

/// libbson drops unknown letters. That is harmless only for JavaScript's `g`.
[[nodiscard]] bool is_regex_options(const std::string& text) { return has_only(text, "gilmsux"); }

/// What a field of Extended JSON must hold. It is checked only inside `parent`, if that is given.
struct ValueRule {
  std::string_view parent;
  std::string_view field;
  bool (*holds)(const std::string& text);
  std::string_view expected;
};

constexpr auto value_rules = std::to_array<ValueRule>({
    {"", "$numberDecimal", is_decimal, R"(a decimal of at most 34 digits, such as "19.99")"},
    {"", "$numberDouble", is_number_of_type<double>, R"(a double, such as "19.99")"},
    {"", "$numberLong", is_number_of_type<std::int64_t>, R"(a 64-bit integer, such as "42")"},
    {"", "$oid", is_object_id, "24 hexadecimal digits"},
    {"", "$uuid", is_uuid, "a UUID of 32 hexadecimal digits"},
    {"", "$options", is_regex_options, "letters out of ilmsux"},
    {"$regularExpression", "options", is_regex_options, "letters out of ilmsux"},
    {"$binary", "subType", is_binary_subtype, "one or two hexadecimal digits"},
    {"$timestamp", "t", is_number_of_type<std::uint32_t>, "an unsigned 32-bit integer"},
    {"$timestamp", "i", is_number_of_type<std::uint32_t>, "an unsigned 32-bit integer"},
});

void require_rule(std::string_view parent, const std::string& field, const JsonView& value) {
  // libbson refuses values of the wrong JSON type itself.
  if (!(parent == "$timestamp" ? value.is_number() : value.is_string())) return;
  for (const ValueRule& rule : value_rules) {
    if (rule.field != field || (!rule.parent.empty() && rule.parent != parent)) continue;
    if (rule.holds(value.is_string() ? value.string() : std::string{value.text()})) return;
    std::string message = rule.parent.empty() ? field : std::string{parent} + "." + field;
    message.append(" is ").append(value.text().size() <= shown_max ? value.text() : "too long");
    throw SqlError{Trouble::refused, message.append(", but must be ").append(rule.expected)};
  }
}

void require_exact_fraction(const JsonView& json) {
  if (json.text().find_first_of(".eE") == std::string_view::npos) return;
  const stepd::JsonText number{json};
  try {
    databases::require_exact_double(number);
  } catch (const SqlError&) {
    throw SqlError{Trouble::refused, "the number " + number.text() +
                                         " would lose digits as a double: round it, or write "
                                         "{\"$numberDecimal\": \"" +
                                         number.text() + "\"}"};
  }
}

/// `name` is the field that holds the value, or empty.
void require_exact(const JsonView& json, std::string_view name) {
  if (json.is_number()) require_exact_fraction(json);
  if (json.is_array()) json.each_element([](const JsonView& each) { require_exact(each, {}); });
  if (!json.is_object()) return;
  json.each_member([name](const std::string& field, const JsonView& value) {
    require_rule(name, field, value);
    require_exact(value, field);
  });
}

/// Adds the string of each `$date` to `found`, in the order of the text.
void find_dates(const JsonView& json, std::vector<JsonView>& found) {
  if (json.is_array()) json.each_element([&](const JsonView& each) { find_dates(each, found); });
  if (!json.is_object()) return;
  json.each_member([&](const std::string& field, const JsonView& value) {
    if (field == "$date" && value.is_string()) found.push_back(value);
    find_dates(value, found);
  });
}

[[nodiscard]] std::string numeric_date(const JsonView& date) {
  const auto [time, fault] = stepd::text::parse_zoned_time(date.string());
  if (!time) {
    const std::string shown = date.text().size() <= shown_max ? std::string{date.text()} + " " : "";
    throw SqlError{Trouble::refused, "$date " + shown + std::string{fault}};
  }
  const auto instant = std::chrono::floor<std::chrono::milliseconds>(time->instant());
  return R"({"$numberLong":")" + std::to_string(instant.time_since_epoch().count()) + "\"}";
}

}  // namespace

std::string with_numeric_dates(std::string_view json) {
  std::vector<JsonView> dates;
  // The name of the field may be written with escapes.
  const bool may_have_dates = json.find("$date") != json.npos || json.find("\\u00") != json.npos;
  try {
    if (may_have_dates) find_dates(JsonView{json}, dates);
  } catch (const stepd::BadValue&) {
    return std::string{json};  // libbson says what is wrong with it.
  }
  std::string converted;
  for (const JsonView& date : dates) {
    const auto before = static_cast<std::size_t>(date.text().data() - json.data());
    converted.append(json.substr(0, before)).append(numeric_date(date));
    json.remove_prefix(before + date.text().size());
  }
  converted.append(json);
  return converted;
}

void require_exact_values(std::string_view json) { require_exact(JsonView{json}, {}); }

}  // namespace mongodb
