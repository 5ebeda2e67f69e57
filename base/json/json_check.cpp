#include "base/json/json_check.hpp"

#include <algorithm>
#include <boost/json/basic_parser_impl.hpp>
#include <charconv>
#include <cstdint>
#include <forward_list>
#include <limits>
#include <span>
#include <system_error>
#include <vector>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cause.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"

namespace stepd::text {
namespace {

namespace json = boost::json;

/// Takes every event of the parser and keeps nothing: the parser itself is the check.
struct Nothing {
  static constexpr std::size_t max_object_size = std::numeric_limits<std::size_t>::max();
  static constexpr std::size_t max_array_size = max_object_size;
  static constexpr std::size_t max_key_size = max_object_size;
  static constexpr std::size_t max_string_size = max_object_size;

  using Text = json::string_view;
  using Code = json::error_code;
  bool on_document_begin(Code&) { return true; }
  bool on_document_end(Code&) { return true; }
  bool on_object_begin(Code&) { return true; }
  bool on_object_end(std::size_t, Code&) { return true; }
  bool on_array_begin(Code&) { return true; }
  bool on_array_end(std::size_t, Code&) { return true; }
  bool on_key_part(Text, std::size_t, Code&) { return true; }
  bool on_key(Text, std::size_t, Code&) { return true; }
  bool on_string_part(Text, std::size_t, Code&) { return true; }
  bool on_string(Text, std::size_t, Code&) { return true; }
  bool on_number_part(Text, Code&) { return true; }
  bool on_int64(std::int64_t, Text, Code&) { return true; }
  bool on_uint64(std::uint64_t, Text, Code&) { return true; }
  bool on_double(double, Text, Code&) { return true; }
  bool on_bool(bool, Code&) { return true; }
  bool on_null(Code&) { return true; }
  bool on_comment_part(Text, Code&) { return true; }
  bool on_comment(Text, Code&) { return true; }
};

/// Where the parser has stopped, and its error if it has one.
struct Stop {
  json::error_code error;
  std::size_t offset = 0;
};

Stop run_parser(std::string_view text, std::size_t depth_max) {
  json::parse_options options;
  options.max_depth = depth_max;
  json::basic_parser<Nothing> parser(options);
  Stop stop;
  stop.offset = parser.write_some(false, text.data(), text.size(), stop.error);
  if (!stop.error && stop.offset < text.size()) stop.error = json::error::extra_data;
  return stop;
}

JsonFault fault_at(std::string_view text, std::size_t offset, std::string code,
                   std::string message) {
  const std::string_view before = text.substr(0, offset);
  const std::size_t line_begin = before.rfind('\n') + 1;  // npos + 1 is 0
  return {.code = std::move(code),
          .message = std::move(message),
          .offset = before.size(),
          .line = 1 + static_cast<std::size_t>(std::ranges::count(before, '\n')),
          .column = 1 + before.size() - line_begin};
}

std::string_view cause_of(std::string_view text, const Stop& stop, std::size_t depth_max) {
  if (is_utf16(text)) return "it is UTF-16, as PowerShell's > writes it; save it as UTF-8";
  if (utf8_prefix(text) != text.size()) return "save it as UTF-8";
  if (stop.error == json::error::expected_hex_digit) return lone_backslash;  // as in C:\users
  if (stop.error != json::error::syntax && stop.error != json::error::extra_data) return {};
  std::string changed(text.substr(0, stop.offset + 1));
  return json_cause(text, stop.offset, [&](char other) {
    changed.back() = other;
    const json::error_code error = run_parser(changed, depth_max + 1).error;
    return !error || error == json::error::incomplete;
  });
}

JsonFault syntax_fault(std::string_view text, const Stop& stop, std::size_t depth_max) {
  if (stop.error == json::error::too_deep) {
    return fault_at(text, stop.offset, "too_deep",
                    "it nests deeper than " + std::to_string(depth_max) + " levels, the limit");
  }
  if (stop.error == json::error::incomplete) {
    return fault_at(text, stop.offset, "malformed_json",
                    "the input ends before the value is complete");
  }
  std::size_t offset = stop.offset;
  std::string message =
      stop.error == json::error::extra_data ? "more follows after its value" : "invalid JSON";
  // The parser may stop at any byte of a character.
  if (const std::size_t good = utf8_prefix(text);
      good < text.size() && good <= offset + 3 && stop.error == json::error::syntax) {
    offset = good;
    message = "it is not UTF-8 from here on";
  }
  const std::string_view cause = cause_of(text, stop, depth_max);
  if (!cause.empty()) message.append(": ").append(cause);
  return fault_at(text, offset, "malformed_json", std::move(message));
}

/// This is the most common argument and output, and needs no parser.
bool is_empty_object(std::string_view text, std::size_t depth_max) {
  return text == "{}" && depth_max != 0;
}

bool fits(std::string_view number) {
  constexpr std::size_t digits_that_fit = 18;
  const auto is_exponent = [](char letter) { return letter > '9'; };
  if (number.size() <= digits_that_fit && std::ranges::none_of(number, is_exponent)) return true;
  const char* const begin = number.data();
  const char* const end = begin + number.size();
  if (number.find_first_of(".eE") == std::string_view::npos) {
    std::int64_t whole = 0;
    std::uint64_t large = 0;
    return std::from_chars(begin, end, whole).ec == std::errc{} ||
           std::from_chars(begin, end, large).ec == std::errc{};
  }
  // Only an exponent or hundreds of digits lead beyond a double.
  if (number.size() < 300 && number.find_first_of("eE") == std::string_view::npos) return true;
  double fraction = 0;
  return std::from_chars(begin, end, fraction).ec == std::errc{};
}

/// Looks for what is sound JSON and would still be lost. Recursion is as deep as the text nests,
/// which has been checked.
class LossSearch {
 public:
  explicit LossSearch(std::string_view text) : text_(text), cursor_(text) { keys_.reserve(32); }

  std::optional<JsonFault> fault() && {
    if (passes_value({})) return std::nullopt;
    return std::move(fault_);
  }

 private:
  struct Key {
    std::string_view name;
    std::size_t offset = 0;
  };

  bool passes_value(const Place& place) {
    switch (cursor_.kind()) {
      case JsonCursor::Kind::object:
        return passes_object(place);
      case JsonCursor::Kind::array:
        return passes_array(place);
      case JsonCursor::Kind::number:
        return passes_number(place);
      default:
        cursor_.take();
        return true;
    }
  }

  bool passes_object(const Place& place) {
    const std::size_t first = keys_.size();
    cursor_.open();
    while (cursor_.more()) {
      const std::size_t offset = cursor_.place();
      const std::string_view name = name_of_key(cursor_.key());
      keys_.push_back({name, offset});
      if (!passes_value(place.at(name))) return false;
    }
    if (!are_distinct(place, std::span(keys_).subspan(first))) return false;
    keys_.resize(first);
    return true;
  }

  bool passes_array(const Place& place) {
    cursor_.open();
    for (std::size_t index = 0; cursor_.more(); ++index) {
      if (!passes_value(place.at(index))) return false;
    }
    return true;
  }

  bool passes_number(const Place& place) {
    const std::size_t offset = cursor_.place();
    const std::string_view number = cursor_.take();
    if (fits(number)) return true;
    return refuse(place, offset, "number_out_of_range",
                  std::string(number.substr(0, 40)) + (number.size() > 40 ? "…" : "") +
                      " is beyond what can be kept exactly: whole numbers have at most 64 bits, "
                      "others the range of a double (send it as text)");
  }

  bool are_distinct(const Place& place, std::span<Key> keys) {
    constexpr std::size_t few = 8;
    const auto same = [](const Key& left, const Key& right) { return left.name == right.name; };
    if (keys.size() <= few) {
      for (std::size_t later = 1; later < keys.size(); ++later) {
        for (std::size_t earlier = 0; earlier < later; ++earlier) {
          if (same(keys[earlier], keys[later])) return refuse_repeated(place, keys[later]);
        }
      }
      return true;
    }
    std::ranges::sort(keys, [](const Key& left, const Key& right) {
      return std::pair(left.name, left.offset) < std::pair(right.name, right.offset);
    });
    const auto pair = std::ranges::adjacent_find(keys, same);
    return pair == keys.end() || refuse_repeated(place, *std::next(pair));
  }

  bool refuse_repeated(const Place& place, const Key& key) {
    return refuse(place.at(key.name), key.offset, "duplicate_member",
                  "the field " + in_quotes(key.name) + " appears twice; remove one");
  }

  bool refuse(const Place& place, std::size_t offset, std::string code, std::string message) {
    fault_ = fault_at(text_, offset, std::move(code), std::move(message));
    fault_.pointer = place.pointer();
    return false;
  }

  /// What the literal says; in the text itself unless it has escapes.
  std::string_view name_of_key(std::string_view literal) {
    if (literal.find('\\') != std::string_view::npos) {
      return unescaped_.emplace_front(unquoted(literal));
    }
    return literal.size() < 2 ? literal : literal.substr(1, literal.size() - 2);
  }

  std::string_view text_;
  JsonCursor cursor_;
  std::vector<Key> keys_;  // of all objects from the outermost down to the one walked
  std::forward_list<std::string> unescaped_;  // names that are not in the text as they are meant
  JsonFault fault_;
};

}  // namespace

std::optional<JsonFault> find_syntax_fault(std::string_view text, std::size_t depth_max) {
  if (is_empty_object(text, depth_max)) return std::nullopt;
  const Stop stop = run_parser(text, depth_max);
  if (!stop.error) return std::nullopt;
  return syntax_fault(text, stop, depth_max);
}

std::optional<JsonFault> find_fault(std::string_view text, std::size_t depth_max) {
  if (is_empty_object(text, depth_max)) return std::nullopt;
  if (auto fault = find_syntax_fault(text, depth_max)) return fault;
  return LossSearch(text).fault();
}

}  // namespace stepd::text
