#include "base/text/escaped_search.hpp"

#include <algorithm>
#include <charconv>
#include <cstdint>

#include "base/encoding/utf8.hpp"

namespace stepd::text {
namespace {

/// Takes expected characters from the front of a text, in whichever way they are written.
class EscapedText {
 public:
  explicit EscapedText(std::string_view text) : rest_(text) {}

  [[nodiscard]] std::string_view rest() const { return rest_; }

  bool take_all(std::string_view sought) {
    while (!sought.empty()) {
      const auto character = sought.substr(0, std::max<std::size_t>(character_bytes(sought), 1));
      if (!take_character(character)) return false;
      sought.remove_prefix(character.size());
      if (character == "%") {
        skip_reencodings(sought);
        skip_reencodings(rest_);
      }
    }
    return true;
  }

 private:
  static std::uint32_t code_of(std::string_view character) {
    std::uint32_t code = static_cast<unsigned char>(character.front());
    if (character.size() > 1) code &= 0x7fU >> character.size();
    for (const char byte : character.substr(1)) {
      code = (code << 6U) | (static_cast<unsigned char>(byte) & 0x3fU);
    }
    return code;
  }

  /// Each further percent-encoding puts "25" after a percent sign.
  static void skip_reencodings(std::string_view& text) {
    while (text.starts_with("25")) text.remove_prefix(2);
  }

  bool take_percent_encoded(std::string_view character) {
    EscapedText trial = *this;
    for (const char byte : character) {
      if (!trial.take("%")) return false;
      skip_reencodings(trial.rest_);
      if (!trial.take_number("", 2, static_cast<unsigned char>(byte))) return false;
    }
    *this = trial;
    return true;
  }

  bool take_character(std::string_view character) {
    // A form writes a space as a plus sign.
    if (character == " " && (take("+") || take_percent_encoded("+"))) return true;
    if (!rest_.starts_with('\\')) return take(character) || take_percent_encoded(character);
    if (take_bytes(character) || take_code(code_of(character))) return true;
    // The other backslashes of a doubled one are skipped with the next character.
    if (character == "\\") return take(character);
    skip_backslashes();
    const std::size_t control = std::string_view("\b\f\n\r\t").find(character);
    return take(character) ||
           (control != character.npos && take(std::string_view("bfnrt").substr(control, 1)));
  }

  bool take_bytes(std::string_view character) {
    EscapedText trial = *this;
    for (const char byte : character) {
      if (!trial.take_number("x", 2, static_cast<unsigned char>(byte))) return false;
    }
    *this = trial;
    return true;
  }

  bool take_code(std::uint32_t code) {
    if (take_number("x", 2, code) || take_number("u", 4, code) || take_number("U", 8, code)) {
      return true;
    }
    // JSON writes what lies beyond 16 bits as a surrogate pair of UTF-16.
    return code > 0xffffU && take_number("u", 4, 0xd7c0U + (code >> 10U)) &&
           take_number("u", 4, 0xdc00U + (code & 0x3ffU));
  }

  bool take_number(std::string_view letter, std::size_t digits, std::uint32_t expected) {
    EscapedText trial = *this;
    trial.skip_backslashes();
    if (!trial.take(letter) || trial.rest_.size() < digits) return false;
    const char* const begin = trial.rest_.data();
    std::uint32_t number = 0;
    const auto read = std::from_chars(begin, begin + digits, number, 16);
    if (read.ptr != begin + digits || number != expected) return false;
    rest_ = trial.rest_.substr(digits);
    return true;
  }

  bool take(std::string_view bytes) {
    if (!rest_.starts_with(bytes)) return false;
    rest_.remove_prefix(bytes.size());
    return true;
  }

  void skip_backslashes() {
    rest_.remove_prefix(std::min(rest_.find_first_not_of('\\'), rest_.size()));
  }

  std::string_view rest_;
};

}  // namespace

std::string with_escaped_replaced(std::string_view text, EscapedReplacement wanted) {
  std::string replaced;
  for (std::size_t at = 0; at < text.size();) {
    if (text[at] != '\\' && text[at] != '%' && text[at] != wanted.sought.front()) {
      ++at;
    } else if (EscapedText found(text.substr(at)); found.take_all(wanted.sought)) {
      replaced.append(text.substr(0, at)).append(wanted.by);
      text = found.rest();
      at = 0;
    } else {
      // Trying each backslash of a long run would take quadratic time.
      at = std::max(at + 1, text.find_first_not_of('\\', at));
    }
  }
  replaced.append(text);
  return replaced;
}

}  // namespace stepd::text
