#include "base/json/json_cause.hpp"

#include <utility>

namespace stepd::text {
namespace {

using Rows = std::pair<std::string_view, std::string_view>;

constexpr std::string_view unquoted_string = "strings need double quotes";

/// What stands where JSON has a token, and what to write.
constexpr Rows strangers[] = {
    {"//", "JSON has no comments; remove them"},
    {"/*", "JSON has no comments; remove them"},
    {"#", "JSON has no comments; remove them"},
    {"'", unquoted_string},
    {"```", "this is a fence of Markdown; take it out"},
    {"`", unquoted_string},
    {"\u201c", "these quotes are typographic; write \""},
    {"\u201d", "these quotes are typographic; write \""},
    {"\u201e", "these quotes are typographic; write \""},
    {"\u2018", "these quotes are typographic; write \""},
    {"\u2019", "these quotes are typographic; write \""},
    {"\u00ab", "these quotes are typographic; write \""},
    {"\u00a0", "a no-break space stands here; write a plain one"},
    {"\u202f", "a no-break space stands here; write a plain one"},
    {"\u200b", "a character that does not show (U+200B) stands here; take it out"},
    {"\ufeff", "a byte-order mark stands here; take it out"},
    {"\x1a", "a character that does not show (Ctrl-Z) stands here; take it out"},
    {"True", "it is written true"},
    {"TRUE", "it is written true"},
    {"False", "it is written false"},
    {"FALSE", "it is written false"},
    {"None", "write null instead"},
    {"NULL", "it is written null"},
    {"Null", "it is written null"},
    {"undefined", "write null instead"},
    {"NaN", "JSON has no such number; write null or a string"},
    {"Infinity", "JSON has no such number; write null or a string"},
    {"+", "a number has no + before it"},
    {".", "a number begins with a digit, as 0.5 does"},
    {"=", "write a colon between a name and its value"},
};

std::string_view stranger(std::string_view text) {
  if (text.starts_with('\0')) return "a NUL stands here; take it out";
  for (const auto& [begin, cause] : strangers) {
    if (text.starts_with(begin)) return cause;
  }
  return {};
}

bool is_digit(char letter) { return letter >= '0' && letter <= '9'; }

bool is_letter(char letter) {
  return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z');
}

std::string_view cause_in_string(char last, char next) {
  if (next == '\n' || next == '\r') {
    return "a string cannot span lines: close its quotes, or write \\n";
  }
  if (next == '\t') return "a tab in a string is written \\t";
  if (static_cast<unsigned char>(next) < 0x20U) {
    return "a control character in a string is written \\u00..";
  }
  return last == '\\' ? lone_backslash : "";
}

/// Explains a number that goes wrong after its start, such as 007, 10s or 2026-01-31.
std::string_view cause_in_number(char last, char next) {
  if (last == '.') return "a digit is missing behind the point";
  if (!is_digit(last)) return {};
  if (is_digit(next)) return "a number does not begin with a 0 that counts nothing";
  return is_letter(next) || std::string_view(".-:").contains(next) ? unquoted_string : "";
}

/// `last` is the last byte before `next` that is not a blank.
std::string_view cause_between_tokens(char last, char next, const ByteTest& is_allowed) {
  const bool closes = next == '}' || next == ']';
  if (is_allowed(':')) return "a colon is missing";
  if (next == '}' && is_allowed(']')) return "the list is closed by ]";
  if (next == ']' && is_allowed('}')) return "the object is closed by }";
  if (is_allowed(',')) return "a comma is missing before it";
  if (closes && last == ',') return "JSON allows no trailing comma; remove it";
  if (is_allowed('[')) {
    if (closes || next == ',') return "a value is missing";
    return is_letter(next) ? unquoted_string : "";
  }
  if (is_allowed('"')) return next == ',' ? "a comma too many" : "field names need double quotes";
  if (is_allowed(' ')) return closes ? "it closes nothing" : "";
  // Near the end of the text, the parser stops inside a word that begins like true, false or null.
  return is_letter(last) && !is_allowed('0') ? unquoted_string : "";
}

}  // namespace

std::string_view json_cause(std::string_view text, std::size_t offset, const ByteTest& is_allowed) {
  if (offset >= text.size()) return {};
  const char next = text[offset];
  const char last = offset == 0 ? ' ' : text[offset - 1];
  if (is_allowed('\\')) return cause_in_string(last, next);
  if (const auto cause = cause_in_number(last, next); !cause.empty()) return cause;
  if (const auto cause = stranger(text.substr(offset)); !cause.empty()) return cause;
  const std::size_t token_end = text.substr(0, offset).find_last_not_of(" \t\r\n");
  return cause_between_tokens(token_end == text.npos ? ' ' : text[token_end], next, is_allowed);
}

}  // namespace stepd::text
