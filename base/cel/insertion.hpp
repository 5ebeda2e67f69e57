#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>

/// Puts a value into a text of another language, so that the value stays data there (F10).
namespace stepd::expression {

/// The language of a `$text`.
enum class Syntax : std::uint8_t {
  plain,
  url,
  form,
  header,
  json,
  html,
  sql,
  shell,
  mail_template  // The step replaces `{{name}}` in it.
};

/// A value and its place in a text.
struct Insertion {
  std::string_view before{};
  std::string_view value{};
  std::string_view after{};  // This is the start of what follows, and empty at the text's end.
  bool is_string = true;     // Otherwise the value is a number, a boolean or a time.
  bool is_encoded = false;   // The author's own function has encoded it.
};

/// The text to insert, or else a literal with the reason and the remedy.
using Inserted = std::expected<std::string, std::string_view>;

/// Fails where the value could be meant as data or as a part of the language.
[[nodiscard]] Inserted inserted(Syntax syntax, const Insertion& insertion);

/// Returns why a value cannot be escaped if its expression has this string literal, or nothing.
[[nodiscard]] std::string_view conflict_with_literal(Syntax syntax, std::string_view literal);

/// Encodes each segment of a path. Fails for the segments `.` and `..`.
[[nodiscard]] Inserted url_path(std::string_view path);

/// The result is safe between tags and in a quoted attribute.
[[nodiscard]] std::string html_escape(std::string_view text);

}  // namespace stepd::expression
