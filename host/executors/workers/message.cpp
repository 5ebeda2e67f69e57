#include "host/executors/workers/message.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "base/json/json_cursor.hpp"

namespace stepd::workers {
namespace {

constexpr std::size_t fields_max = 1000;

/// Removes leading blanks, and says whether `mark` comes next.
bool skip_to(std::string_view& rest, char mark) {
  while (rest.starts_with(' ') || rest.starts_with('\t') || rest.starts_with('\r')) {
    rest.remove_prefix(1);
  }
  return rest.starts_with(mark);
}

bool skip_over(std::string_view& rest, char mark) {
  if (!skip_to(rest, mark)) return false;
  rest.remove_prefix(1);
  return true;
}

std::string_view take_value(std::string_view& rest) {
  text::JsonCursor cursor(rest);
  const std::string_view value = cursor.take();
  rest.remove_prefix(cursor.place());
  return value;
}

template <class Number>
std::optional<Number> number_of(std::string_view value) {
  if (value.empty()) return std::nullopt;
  Number number{};
  const char* const end = value.data() + value.size();
  const auto read = std::from_chars(value.data(), value.data() + value.size(), number);
  return read.ec == std::errc{} && read.ptr == end ? std::optional(number) : std::nullopt;
}

/// Appends `,"name":`. Growing the text once is cheaper than appending three pieces.
void append_field_name(std::string& to, std::string_view name) {
  const std::size_t before = to.size();
  to.append(name.size() + 4, '"');
  to[before] = ',';
  std::ranges::copy(name, &to[before + 2]);
  to.back() = ':';
}

}  // namespace

void reject_field(std::string_view name, const std::string& expected) {
  throw BadMessage("the field " + text::in_quotes(name) + " must be " + expected);
}

/// The error does not quote the text, which may hold a secret.
Message::Message(std::string_view object) : line_(object) {
  std::string_view rest = object;
  const auto expect = [&](bool holds) {
    if (holds) return;
    throw BadMessage("a message is not one JSON object on one line (at byte " +
                     std::to_string(object.size() - rest.size()) + ")");
  };
  expect(skip_over(rest, '{'));
  while (!skip_over(rest, '}')) {
    expect((fields_.empty() || skip_over(rest, ',')) && skip_to(rest, '"'));
    const std::string_view key = take_value(rest);
    expect(skip_over(rest, ':'));
    if (fields_.size() == fields_max) {
      throw BadMessage("a message has more than " + std::to_string(fields_max) + " fields");
    }
    fields_.emplace_back(key.substr(1, key.size() - 2), take_value(rest));
  }
  expect(rest.find_first_not_of(" \t\r") == std::string_view::npos);
}

std::string_view Message::json(std::string_view name) const {
  for (const auto& [key, value] : fields_) {
    if (key == name) return value;
  }
  return {};
}

std::string_view Message::json_unless_null(std::string_view name) const {
  const std::string_view value = json(name);
  return value == "null" ? std::string_view{} : value;
}

std::string Message::string(std::string_view name) const {
  const std::string_view value = json_unless_null(name);
  if (!value.empty() && !value.starts_with('"')) reject_field(name, "a string");
  return text::unquoted(value);
}

bool Message::flag(std::string_view name) const {
  const std::string_view value = json_unless_null(name);
  if (!value.empty() && value != "true" && value != "false") reject_field(name, "true or false");
  return value == "true";
}

std::optional<std::int64_t> Message::integer(std::string_view name, std::int64_t min,
                                             std::int64_t max) const {
  if (json_unless_null(name).empty()) return std::nullopt;
  return static_cast<std::int64_t>(required(name, min, max));
}

std::uint64_t Message::required(std::string_view name, std::int64_t min, std::int64_t max) const {
  const std::int64_t value = number_of<std::int64_t>(json(name)).value_or(min - 1);
  if (value < min || value > max) {
    reject_field(name, "an integer from " + std::to_string(min) +
                           (max == integer_max ? "" : " to " + std::to_string(max)));
  }
  return static_cast<std::uint64_t>(value);
}

std::optional<double> Message::number(std::string_view name) const {
  const auto value = number_of<double>(json(name));
  if (value && std::isfinite(*value)) return value;
  return std::nullopt;
}

std::string json_list(std::span<const std::string> strings) {
  std::string list = "[";
  for (const std::string& each : strings)
    text::append_quoted(list.append(list.size() == 1 ? "" : ","), each);
  return list + ']';
}

MessageWriter::MessageWriter(std::string_view type, std::size_t capacity) {
  text_.reserve(capacity);
  text_.append(R"({"type":")").append(type).push_back('"');
}

MessageWriter& MessageWriter::string(std::string_view name, std::string_view value) {
  append_field_name(text_, name);
  text::append_quoted(text_, value);
  return *this;
}

MessageWriter& MessageWriter::json(std::string_view name, std::string_view value) {
  if (value.empty()) return *this;
  append_field_name(text_, name);
  if (value.find('\n') == std::string_view::npos) {
    text_ += value;
  } else {
    text_ += text::without_blanks(value);
  }
  return *this;
}

}  // namespace stepd::workers
