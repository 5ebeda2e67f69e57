#include <algorithm>
#include <array>
#include <cstring>
#include <limits>
#include <optional>
#include <string>

#include "base/cel/functions.hpp"
#include "base/encoding/utf8.hpp"

// These are the functions of CEL's extension for strings. An index counts code points.
namespace stepd::expression {
namespace {

constexpr std::size_t nowhere = std::string_view::npos;

bool begins_character(char byte) { return (static_cast<unsigned char>(byte) & 0xc0U) != 0x80U; }

std::size_t first_character_bytes(std::string_view text) {
  return text.empty() ? 0 : std::max<std::size_t>(1, text::character_bytes(text));
}

/// The offset in bytes of the index at `place` among the operands, which may be the text's length.
/// Absent if the index is out of range.
std::optional<std::size_t> byte_offset(const Call& call, std::size_t place, std::size_t fallback) {
  if (place >= call.operands.size()) return fallback;
  const std::string_view whole = call.first.string;
  std::int64_t left = call.operands[place].int64;
  std::size_t offset = 0;
  for (; left > 0 && offset < whole.size(); --left) {
    offset += first_character_bytes(whole.substr(offset));
  }
  call.evaluation.charge(offset);
  return left == 0 ? std::optional(offset) : std::nullopt;
}

Value bad_index(const Call& call, std::size_t place) {
  return call.evaluation.fail("index [1] is out of range for {2}; compare it with size() first",
                              call.operands[place], call.first);
}

/// It takes linear time, which string_view::find does not promise.
std::size_t find_part(std::string_view whole, std::string_view part) {
  if (part.empty() || part.size() > whole.size()) return part.empty() ? 0 : nowhere;
  const void* found = memmem(whole.data(), whole.size(), part.data(), part.size());
  if (found == nullptr) return nowhere;
  return static_cast<std::size_t>(static_cast<const char*>(found) - whole.data());
}

Value index_at(std::string_view whole, std::size_t offset) {
  return int_value(std::ranges::count_if(whole.substr(0, offset), begins_character));
}

Value call_char_at(const Call& call) {
  const auto offset = byte_offset(call, 1, 0);
  if (!offset) return bad_index(call, 1);
  const std::string_view rest = call.first.string.substr(*offset);
  return string_value(rest.substr(0, first_character_bytes(rest)));
}

Value call_index_of(const Call& call) {
  const std::string_view whole = call.first.string;
  const auto from = byte_offset(call, 2, 0);
  if (!from) return bad_index(call, 2);
  call.evaluation.charge(whole.size());
  const std::size_t found = find_part(whole.substr(*from), call.second.string);
  return found == nowhere ? int_value(-1) : index_at(whole, *from + found);
}

Value call_last_index_of(const Call& call) {
  const std::string_view part = call.second.string;
  const auto latest = byte_offset(call, 2, call.first.string.size());
  if (!latest) return bad_index(call, 2);
  const std::string_view whole = call.first.string.substr(0, *latest + part.size());
  call.evaluation.charge(whole.size() + part.size());
  const std::size_t found =
      find_part(std::string(whole.rbegin(), whole.rend()), std::string(part.rbegin(), part.rend()));
  return found == nowhere ? int_value(-1) : index_at(whole, whole.size() - found - part.size());
}

Value call_substring(const Call& call) {
  const auto begin = byte_offset(call, 1, 0);
  const auto end = byte_offset(call, 2, call.first.string.size());
  if (!begin || !end) return bad_index(call, begin ? 2 : 1);
  if (*begin <= *end) return string_value(call.first.string.substr(*begin, *end - *begin));
  return call.evaluation.fail("the start [1] is after the end [2]; give two indexes, not a length",
                              call.second, call.operands[2]);
}

template <char From, char To>
Value call_change_case(const Call& call) {
  std::string changed(call.first.string);
  for (char& letter : changed) {
    if (letter >= From && letter < From + 26) letter = static_cast<char>(letter - From + To);
  }
  return call.evaluation.built(std::move(changed));
}

/// The optional operand at `place`, where a negative number means no limit.
std::uint64_t count_limit(const Call& call, std::size_t place) {
  return static_cast<std::uint64_t>(place < call.operands.size() ? call.operands[place].int64 : -1);
}

Value call_replace(const Call& call) {
  std::string_view rest = call.first.string;
  const std::string_view old = call.second.string;
  const std::string_view replacement = call.operands[2].string;
  call.evaluation.charge(rest.size());
  std::string result;
  for (std::uint64_t count = 0; count < count_limit(call, 3); ++count) {
    // An empty string is found before each character and at the end.
    const bool moves_on = old.empty() && count != 0;
    const std::size_t found = moves_on ? first_character_bytes(rest) : find_part(rest, old);
    if (found == nowhere || (moves_on && rest.empty())) break;
    call.evaluation.charge(operation_cost + replacement.size());
    result.append(rest.substr(0, found)).append(replacement);
    rest.remove_prefix(found + old.size());
  }
  return call.evaluation.keep(std::move(result.append(rest)));
}

Value call_split(const Call& call) {
  std::string_view rest = call.first.string;
  const std::string_view separator = call.second.string;
  call.evaluation.charge(rest.size());
  const Value parts = call.evaluation.collection(Type::list);
  for (std::uint64_t left = count_limit(call, 2); left != 0; --left) {
    if (separator.empty() && rest.empty()) break;
    call.evaluation.charge(operation_cost);
    std::size_t end = separator.empty() ? first_character_bytes(rest) : find_part(rest, separator);
    if (left == 1) end = nowhere;
    parts.collection->append(string_value(rest.substr(0, end)));
    if (end == nowhere) break;
    rest.remove_prefix(end + separator.size());
  }
  return parts;
}

/// Whether the character has Unicode's property White_Space.
bool is_white_space(std::string_view character) {
  constexpr std::string_view spaces =
      " \t\n\v\f\r\xc2\x85\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009"
      "\u200a\u2028\u2029\u202f\u205f\u3000";
  return !character.empty() && spaces.find(character) != nowhere;
}

Value call_trim(const Call& call) {
  std::string_view rest = call.first.string;
  call.evaluation.charge(rest.size());
  while (is_white_space(rest.substr(0, first_character_bytes(rest)))) {
    rest.remove_prefix(first_character_bytes(rest));
  }
  while (!rest.empty()) {
    std::size_t last = rest.size() - 1;
    while (last != 0 && !begins_character(rest[last])) --last;
    if (!is_white_space(rest.substr(last))) break;
    rest = rest.substr(0, last);
  }
  return string_value(rest);
}

Value call_quote(const Call& call) {
  constexpr std::string_view escaped = "\a\b\f\n\r\t\v\\\"";
  constexpr std::string_view letters = "abfnrtv\\\"";
  std::string quoted = "\"";
  for (const char letter : call.first.string) {
    const std::size_t known = escaped.find(letter);
    if (known != nowhere) quoted += '\\';
    quoted += known == nowhere ? letter : letters[known];
  }
  return call.evaluation.built(std::move(quoted += '"'));
}

constexpr auto string_table = std::to_array<Function>({
    {"charAt", Style::method, 2, 2, "text.charAt(index)", call_char_at, "si"},
    {"indexOf", Style::method, 2, 3, "text.indexOf(part) or text.indexOf(part, from)",
     call_index_of, "ssi"},
    {"lastIndexOf", Style::method, 2, 3, "text.lastIndexOf(part) or text.lastIndexOf(part, from)",
     call_last_index_of, "ssi"},
    {"substring", Style::method, 2, 3, "text.substring(start) or text.substring(start, end)",
     call_substring, "sii"},
    {"lowerAscii", Style::method, 1, 1, "text.lowerAscii()", call_change_case<'A', 'a'>, "s"},
    {"upperAscii", Style::method, 1, 1, "text.upperAscii()", call_change_case<'a', 'A'>, "s"},
    {"replace", Style::method, 3, 4, "text.replace(old, new) or text.replace(old, new, count)",
     call_replace, "sssi"},
    {"split", Style::method, 2, 3, "text.split(separator) or text.split(separator, count)",
     call_split, "ssi"},
    {"trim", Style::method, 1, 1, "text.trim()", call_trim, "s"},
    {"format", Style::method, 2, 2, "'%s: %d'.format([name, count])", call_format, "sl"},
    {"strings.quote", Style::function, 1, 1, "strings.quote(text)", call_quote, "s"},
});

}  // namespace

std::span<const Function> string_functions() { return string_table; }

}  // namespace stepd::expression
