#include "tools/stepctl/client/json_text.hpp"

#include <utility>

#include "base/json/json_check.hpp"

namespace stepd::stepctl {
namespace {

/// A daemon takes 1000 levels at the most, and puts some around them.
constexpr std::size_t depth_max = 1100;

/// No other string starts with it: JSON has no byte 0xFF, and a command line has no zero byte.
constexpr std::string_view number_mark("\0\xff", 2);

/// Empty unless the value is a number that was kept as text.
std::string_view kept_digits(const json::value& value) {
  if (!value.is_string()) return {};
  const std::string_view text = value.get_string();
  return text.starts_with(number_mark) ? text.substr(number_mark.size()) : std::string_view{};
}

json::value exact_value(text::JsonCursor& cursor) {
  if (cursor.kind() == text::JsonCursor::Kind::array) {
    json::array elements;
    cursor.open();
    while (cursor.more()) elements.push_back(exact_value(cursor));
    return elements;
  }
  if (cursor.kind() == text::JsonCursor::Kind::object) {
    json::object members;
    cursor.open();
    while (cursor.more()) {
      const std::string key = text::unquoted(cursor.key());
      members.insert_or_assign(key, exact_value(cursor));
    }
    return members;
  }
  const std::string_view token = cursor.take();
  json::value value = text::value_of(token);
  if (value.is_double() && text::text_of(value) != token) {
    value = std::string(number_mark).append(token);
  }
  return value;
}

void append_exactly(std::string& to, const json::value& value) {
  const char* separator = "";
  if (const json::array* elements = value.if_array()) {
    to += '[';
    for (const json::value& element : *elements) {
      to += std::exchange(separator, ",");
      append_exactly(to, element);
    }
    to += ']';
  } else if (const json::object* members = value.if_object()) {
    to += '{';
    for (const auto& [key, inner] : *members) {
      to.append(std::exchange(separator, ",")).append(text::in_quotes(key)).append(":");
      append_exactly(to, inner);
    }
    to += '}';
  } else if (const std::string_view digits = kept_digits(value); !digits.empty()) {
    to += digits;
  } else {
    to += text::text_of(value);
  }
}

}  // namespace

std::optional<json::value> parse_json(std::string_view text) {
  if (text::find_syntax_fault(text, depth_max)) return std::nullopt;
  text::JsonCursor cursor(text);
  return exact_value(cursor);
}

std::string one_line(const json::value& value) {
  std::string text;
  append_exactly(text, value);
  return text;
}

std::optional<json::object> parse_object(std::string_view text) {
  std::optional<json::value> value = parse_json(text);
  if (!value || !value->is_object()) return std::nullopt;
  return std::move(value->get_object());
}

const json::value* member(const json::object& object, std::string_view name) {
  const json::value* value = object.if_contains(name);
  return value == nullptr || value->is_null() ? nullptr : value;
}

std::string text_at(const json::object& object, std::string_view name) {
  const json::value* value = member(object, name);
  if (value == nullptr || value->is_structured()) return {};
  if (!value->is_string() || !kept_digits(*value).empty()) return one_line(*value);
  return std::string(value->get_string());
}

std::int64_t number_at(const json::object& object, std::string_view name) {
  const json::value* value = member(object, name);
  if (value == nullptr) return 0;
  if (const auto* number = value->if_int64()) return *number;
  if (const auto* number = value->if_double()) return static_cast<std::int64_t>(*number);
  const std::string_view digits = kept_digits(*value);
  return digits.empty() ? 0 : static_cast<std::int64_t>(text::value_of(digits).as_double());
}

const json::array& list_at(const json::object& object, std::string_view name) {
  static const json::array empty;
  const json::value* value = member(object, name);
  return value != nullptr && value->is_array() ? value->get_array() : empty;
}

const json::object& object_at(const json::object& object, std::string_view name) {
  static const json::object empty;
  const json::value* value = member(object, name);
  return value != nullptr && value->is_object() ? value->get_object() : empty;
}

std::string_view elements_text(std::string_view object, std::string_view name) {
  const std::string_view list = text::child(object, name);
  return list.starts_with('[') && list.size() > 2 ? list.substr(1, list.size() - 2) : "";
}

}  // namespace stepd::stepctl
