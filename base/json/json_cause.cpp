#include "base/json/json_cause.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/encoding/utf8.hpp"

namespace stepd::text {
namespace {

using Rows = std::pair<std::string_view, std::string_view>;

/// What stands where JSON has a token, and what to write.
constexpr Rows strangers[] = {
    {"//", "JSON has no comments; remove them"},
    {"/*", "JSON has no comments; remove them"},
    {"#", "JSON has no comments; remove them"},
    {"'", "strings need double quotes"},
    {"```", "this is a fence of Markdown; take it out"},
    {"`", "strings need double quotes"},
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
    {"-Infinity", "JSON has no such number; write null or a string"},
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

bool is_blank(char letter) {
  return letter == ' ' || letter == '\t' || letter == '\n' || letter == '\r';
}

/// Reads tokens in the order JSON wants them, up to the first that is out of it.
class Reader {
 public:
  explicit Reader(std::string_view text) : text_(text) {}

  std::string_view cause() {
    for (skip_blanks(); cause_.empty() && !text_.empty(); skip_blanks()) {
      if (!take()) return cause_;
    }
    return cause_;
  }

 private:
  enum class Next { value, first_value, name, first_name, colon, comma };

  void skip_blanks() {
    while (!text_.empty() && is_blank(text_.front())) text_.remove_prefix(1);
  }

  bool fail(std::string_view cause) {
    const std::string_view known = stranger(text_);
    cause_ = known.empty() ? cause : known;
    return false;
  }

  bool take() {
    const char letter = text_.front();
    switch (next_) {
      case Next::colon:
        return letter == ':' ? pass(Next::value) : fail("a colon is missing");
      case Next::comma:
        if (letter == ',' && !open_.empty()) {
          return pass(open_.back() == '{' ? Next::name : Next::value);
        }
        if (letter == '}' || letter == ']') return close(letter);
        return fail(open_.empty() ? "" : "a comma is missing before it");
      case Next::first_name:
      case Next::name:
        if (letter == '"') return take_text(Next::colon);
        if (letter == '}') return next_ == Next::first_name ? close(letter) : trailing_comma();
        return fail(letter == ',' ? "a comma too many" : "field names need double quotes");
      case Next::first_value:
        if (letter == ']') return close(letter);
        [[fallthrough]];
      case Next::value:
        return take_value(letter);
    }
    return false;
  }

  bool take_value(char letter) {
    if (letter == '"') return take_text(Next::comma);
    if (letter == '{' || letter == '[') {
      open_ += letter;
      return pass(letter == '{' ? Next::first_name : Next::first_value);
    }
    const bool in_list = !open_.empty() && open_.back() == '[';
    if (in_list && next_ == Next::first_value && letter == '}') return close(letter);
    if (in_list && letter == ']') return trailing_comma();
    if (letter == ',' || letter == '}' || letter == ']') return fail("a value is missing");
    return letter == '-' || (letter >= '0' && letter <= '9') ? take_number() : take_word();
  }

  bool trailing_comma() { return fail("JSON allows no trailing comma; remove it"); }

  bool pass(Next next) {
    text_.remove_prefix(1);
    next_ = next;
    return true;
  }

  bool close(char bracket) {
    const char opening = bracket == '}' ? '{' : '[';
    if (open_.empty()) return fail("it closes nothing");
    if (open_.back() != opening) {
      return fail(opening == '{' ? "the list is closed by ]" : "the object is closed by }");
    }
    open_.pop_back();
    return pass(Next::comma);
  }

  bool take_text(Next next) {
    constexpr std::string_view escapes = "\"\\/bfnrtu";
    for (std::size_t at = 1; at < text_.size(); ++at) {
      const char letter = text_[at];
      if (letter == '"') {
        text_.remove_prefix(at);
        return pass(next);
      }
      if (letter == '\n' || letter == '\r') {
        cause_ = "a string cannot span lines: close its quotes, or write \\n";
        return false;
      }
      if (static_cast<unsigned char>(letter) < 0x20U) {
        cause_ = letter == '\t' ? "a tab in a string is written \\t"
                                : "a control character in a string is written \\u00..";
        return false;
      }
      if (letter == '\\' && ++at < text_.size() && escapes.find(text_[at]) == escapes.npos) {
        cause_ = "a backslash in a string is written \\\\";
        return false;
      }
    }
    return false;
  }

  bool take_number() {
    const std::size_t digits = text_.front() == '-' ? 1 : 0;
    const std::size_t end = std::min(text_.find_first_not_of("+-.0123456789eE"), text_.size());
    const std::string_view number = text_.substr(digits, end - digits);
    if (number.size() > 1 && number[0] == '0' && number[1] >= '0' && number[1] <= '9') {
      return fail("a number does not begin with a 0 that counts nothing");
    }
    if (number.empty()) return fail("");
    if (number.ends_with('.') || number.find(".e") != number.npos) {
      return fail("a digit is missing behind the point");
    }
    text_.remove_prefix(end);
    next_ = Next::comma;
    return true;
  }

  bool take_word() {
    for (const std::string_view word : {"true", "false", "null"}) {
      if (!text_.starts_with(word)) continue;
      text_.remove_prefix(word.size());
      next_ = Next::comma;
      return true;
    }
    const char letter = text_.front();
    const bool is_letter = (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z');
    return fail(is_letter ? "strings need double quotes" : "");
  }

  std::string_view text_;
  std::string open_;
  Next next_ = Next::value;
  std::string_view cause_;
};

}  // namespace

std::string json_cause(std::string_view text) {
  if (is_utf16(text)) return "it is UTF-16, as PowerShell's > writes it; save it as UTF-8";
  if (utf8_prefix(text) != text.size()) return "save it as UTF-8";
  return std::string(Reader(text).cause());
}

}  // namespace stepd::text
