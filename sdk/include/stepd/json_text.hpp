#pragma once

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>  // not used here: plugins may rely on it
#include <boost/json/value.hpp>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <stepd/bad_value.hpp>
#include <stepd/json_number.hpp>
#include <stepd/json_view.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace stepd::detail {

/// These fields mark an object. Their value is a NaN, which no parsed JSON has. A reference that
/// the program has made cannot be written until `escaped_job` has found it in a job's template.
/// An object that is marked as verbatim needs no further check, and is written without its mark.
inline constexpr std::string_view reference_mark = "$stepd_reference";
inline constexpr std::string_view verbatim_mark = "$stepd_verbatim";
inline constexpr std::uint64_t mark_bits = 0x7ff8'7374'6570'6400;
inline constexpr std::string_view misplaced_reference =
    "has a reference where stepd takes only data, so it would arrive as text; pass the value "
    "itself, or move the reference into a step's args, outside any literal";

[[nodiscard]] inline double mark_value() {
  double value = 0;
  std::memcpy(&value, &mark_bits, sizeof value);
  return value;
}

[[nodiscard]] inline bool is_mark(const boost::json::value& value) {
  std::uint64_t bits = 0;
  if (value.is_double()) std::memcpy(&bits, value.if_double(), sizeof bits);
  return bits == mark_bits;
}

[[nodiscard]] inline bool has_mark(const boost::json::object& fields, std::string_view mark) {
  const boost::json::value* value = fields.if_contains(mark);
  return value != nullptr && is_mark(*value);
}

/// Throws BadValue for what would be lost: a number beyond what can be kept, a member named twice.
[[nodiscard]] boost::json::value value_of(const JsonView& from, const ValuePath& path);

void append_string(std::string& to, std::string_view text);

void append_value(std::string& to, const boost::json::object& members);

void append_value(std::string& to, const boost::json::array& elements);

void append_value(std::string& to, const boost::json::value& value);

/// A value, or an object alone, as JSON text; a fraction reads back as the same double.
template <class Json>
[[nodiscard]] std::string text_of_value(const Json& json) {
  std::string text;
  append_value(text, json);
  return text;
}

#if STEPD_DEFINITIONS

[[nodiscard]] inline boost::json::value number_of(std::string_view text, const ValuePath& path) {
  const char* const end = text.data() + text.size();
  const bool whole = text.find_first_of(".eE") == std::string_view::npos;
  if (std::int64_t number = 0; whole && std::from_chars(text.data(), end, number).ec == std::errc{})
    return number;
  if (std::uint64_t number = 0;
      whole && std::from_chars(text.data(), end, number).ec == std::errc{})
    return number;
  const auto fraction = whole ? std::nullopt : double_in(text);
  if (fraction) return *fraction;
  throw BadValue(path.pointer(),
                 "is " + std::string(text.substr(0, 40)) + (text.size() > 40 ? "…" : "") +
                     ", beyond what can be kept exactly: whole numbers have at most 64 bits, "
                     "others the range of a double (send it as text)");
}

STEPD_INLINE boost::json::value value_of(const JsonView& from, const ValuePath& path) {
  if (from.is_null()) return nullptr;
  if (from.is_bool()) return from.text() == "true";
  if (from.is_string()) return boost::json::value(from.string());
  if (from.is_number()) return number_of(from.text(), path);
  if (from.is_array()) {
    boost::json::array elements;
    from.each_element([&](const JsonView& element) {
      elements.push_back(value_of(element, ValuePath(path, elements.size())));
    });
    return elements;
  }
  boost::json::object members;
  from.each_member([&](const std::string& name, const JsonView& value) {
    const ValuePath here(path, name);
    if (members.contains(name)) throw BadValue(here.pointer(), "stands there twice");
    members.emplace(name, value_of(value, here));
  });
  return members;
}

STEPD_INLINE void append_string(std::string& to, std::string_view text) {
  constexpr std::string_view hex = "0123456789abcdef";
  to += '"';
  for (const char letter : text) {
    const auto byte = static_cast<unsigned char>(letter);
    if (letter == '"' || letter == '\\') {
      to += {'\\', letter};
    } else if (letter == '\n') {
      to += "\\n";
    } else if (byte >= 0x20U) {
      to += letter;
    } else {
      to += {'\\', 'u', '0', '0', hex[byte >> 4U], hex[byte & 0xfU]};
    }
  }
  to += '"';
}

STEPD_INLINE void append_value(std::string& to, const boost::json::object& members) {
  to += '{';
  bool first = true;
  for (const auto& member : members) {
    if (is_mark(member.value())) {
      if (member.key() == verbatim_mark) continue;
      throw BadValue({}, std::string(misplaced_reference));
    }
    to += std::exchange(first, false) ? "" : ",";
    append_string(to, member.key());
    to += ':';
    append_value(to, member.value());
  }
  to += '}';
}

STEPD_INLINE void append_value(std::string& to, const boost::json::array& elements) {
  to += '[';
  bool first = true;
  for (const auto& element : elements) {
    to += std::exchange(first, false) ? "" : ",";
    append_value(to, element);
  }
  to += ']';
}

STEPD_INLINE void append_value(std::string& to, const boost::json::value& value) {
  switch (value.kind()) {
    case boost::json::kind::null:
      to += "null";
      break;
    case boost::json::kind::bool_:
      to += value.get_bool() ? "true" : "false";
      break;
    case boost::json::kind::int64:
      to += std::to_string(value.get_int64());
      break;
    case boost::json::kind::uint64:
      to += std::to_string(value.get_uint64());
      break;
    case boost::json::kind::double_:
      append_double(to, value.get_double());
      break;
    case boost::json::kind::string:
      append_string(to, value.get_string());
      break;
    case boost::json::kind::array:
      append_value(to, value.get_array());
      break;
    case boost::json::kind::object:
      append_value(to, value.get_object());
      break;
  }
}

#endif

}  // namespace stepd::detail

namespace stepd {

/// Any JSON, kept as it was written: what is taken in and handed on by it is the same to the last
/// digit. As a member of arguments and outputs it has the place of a boost::json::value, whose
/// fractions are the doubles next to them.
class JsonText {
 public:
  /// `null`.
  JsonText() = default;
  /// Leaves the blanks between values out. Throws BadValue for what is no JSON, and for what no
  /// host keeps: whole numbers beyond 64 bits, others beyond a double, a member named twice.
  explicit JsonText(std::string_view text) : text_{} {
    static_cast<void>(detail::value_of(detail::JsonView(text), {}));
    text_.reserve(text.size());
    bool quoted = false;
    for (std::size_t at = 0; at < text.size(); ++at) {
      const std::string_view letter = text.substr(at, text[at] == '\\' ? 2 : 1);
      if (letter == "\"") quoted = !quoted;
      if (quoted || std::string_view(" \t\r\n").find(letter) == std::string_view::npos) {
        text_ += letter;
      }
      at += letter.size() - 1;
    }
  }
  /// A part of a text that has been checked.
  explicit JsonText(const detail::JsonView& checked) : text_(checked.text()) {}

  /// The JSON.
  [[nodiscard]] const std::string& text() const noexcept { return text_; }
  /// To look into it. Throws BadValue for what the constructor refuses.
  [[nodiscard]] boost::json::value value() const {
    return detail::value_of(detail::JsonView(text_), {});
  }

  /// The same text: 5 and 5.0 are two.
  friend bool operator==(const JsonText& one, const JsonText& other) {
    return one.text_ == other.text_;
  }

 private:
  std::string text_ = "null";
};

}  // namespace stepd
