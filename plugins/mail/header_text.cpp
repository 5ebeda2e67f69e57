#include "plugins/mail/header_text.hpp"

#include <algorithm>

#include "base/encoding/base64.hpp"
#include "base/encoding/url.hpp"

namespace mail {
namespace {

constexpr std::size_t word_bytes_max = 39;   // keeps the lines below 76 characters (RFC 2047, 2)
constexpr std::size_t line_bytes_max = 900;  // a line has 998 at most (RFC 5322, 2.1.1)

[[nodiscard]] bool is_printable_ascii(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c < 0x7f; });
}

/// What a reader would take for encoded words is encoded, too, as are spaces that it would trim.
[[nodiscard]] bool can_stand_as_it_is(std::string_view text) {
  return is_printable_ascii(text) && text.size() <= line_bytes_max &&
         text.find("=?") == std::string_view::npos && !text.starts_with(' ') &&
         !text.ends_with(' ');
}

/// No word ends in the middle of a character (RFC 2047, 5).
[[nodiscard]] std::string encoded_words(std::string_view text) {
  std::string words;
  while (!text.empty()) {
    auto end = std::min(word_bytes_max, text.size());
    const auto is_inside = [&] {
      return end < text.size() && (static_cast<unsigned char>(text[end]) & 0xc0U) == 0x80U;
    };
    while (end > 1 && is_inside()) --end;
    words += (words.empty() ? "" : "\r\n ") +
             ("=?UTF-8?B?" + stepd::text::base64(text.substr(0, end))) + "?=";
    text.remove_prefix(end);
  }
  return words;
}

[[nodiscard]] std::string quoted(std::string_view text) {
  std::string result = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') result += '\\';
    result += c;
  }
  return result + '"';
}

/// RFC 8187, 3.2.1, as RFC 2231 has it.
[[nodiscard]] std::string percent_encoded(std::string_view text) {
  return stepd::text::percent_encoded(text, R"(!"#$%&'()*+,/:;<=>?@[\]^`{|}~)");
}

}  // namespace

std::string header_text(std::string_view text) {
  return can_stand_as_it_is(text) ? std::string{text} : encoded_words(text);
}

std::string header_field(const std::string& name, std::string_view value) {
  std::string field = name + ": ";
  if (!is_printable_ascii(value)) return field + encoded_words(value);
  while (value.size() > line_bytes_max) {
    const std::size_t space = value.rfind(' ', line_bytes_max);
    if (space == std::string_view::npos || space < value.find_first_not_of(' ')) return {};
    field.append(value.substr(0, space)).append("\r\n");
    value.remove_prefix(space);
  }
  return field.append(value);
}

std::string header_text(const Mailbox& mailbox) {
  if (mailbox.name.empty()) return mailbox.address;
  const auto address = " <" + mailbox.address + ">";
  if (can_stand_as_it_is(mailbox.name)) return quoted(std::string_view{mailbox.name}) + address;
  return encoded_words(mailbox.name) + "\r\n" + address;
}

std::string header_parameter(std::string_view name, std::string_view value) {
  if (can_stand_as_it_is(value)) return std::string{name} + "=" + quoted(value);
  return std::string{name} + "*=UTF-8''" + percent_encoded(value);
}

}  // namespace mail
