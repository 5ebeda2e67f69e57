#include "host/expression/insertion.hpp"

#include <algorithm>
#include <array>
#include <boost/algorithm/string/predicate.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <ranges>

#include "host/expression/url.hpp"

namespace stepd::expression {
namespace {

constexpr std::size_t nowhere = std::string_view::npos;

bool is_word_byte(char letter) {
  return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z') ||
         (letter >= '0' && letter <= '9') || letter == '_' ||
         static_cast<unsigned char>(letter) >= 0x80U;
}

bool is_word_with(std::string_view text, std::string_view others) {
  return std::ranges::all_of(
      text, [others](char letter) { return is_word_byte(letter) || others.contains(letter); });
}

bool is_dot_segment(std::string_view segment) { return segment == "." || segment == ".."; }

Inserted in_path(const Insertion& place) {
  if (place.value.contains('/')) {
    return std::unexpected(
        "{1} has a slash: write url_encode() around it if it is one name, or url_path() if it is "
        "a path");
  }
  const bool is_segment =
      place.before.ends_with('/') && (place.after.empty() || place.after.find_first_of("/?#") == 0);
  if (is_dot_segment(place.value) || (is_segment && place.value.empty())) {
    return std::unexpected(
        "{1} would make the URL name a folder: correct the value, or write raw() around it");
  }
  return url_encode(place.value);
}

Inserted in_url(const Insertion& place) {
  const auto& [before, value, after] = place;
  if (before.empty() && (value.contains("://") || value.starts_with('/'))) {
    return std::string(value);
  }
  const std::size_t scheme_end = before.find("://");
  if (scheme_end != nowhere && before.find_first_of("/?#") == scheme_end + 1 &&
      before.find_first_of("/?#", scheme_end + 3) == nowhere) {
    if (is_word_with(value, "-.:[]")) return std::string(value);
    return std::unexpected(
        "{1} is not a host name: put a / before a name, or write url_path() around a path");
  }
  const bool is_in_query = before.find_first_of("?#") != nowhere;
  const bool is_name = is_in_query && before[before.find_last_of("?#&=")] != '=';
  const bool starts_value = before.ends_with('/') || before.ends_with('=');
  if ((is_name && value.find_first_of("&=") != nowhere) ||
      (!starts_value && value.find_first_of("?&") == 0)) {
    return std::unexpected(
        "{1} may be parameters or one value: use the argument query, or write raw() or "
        "url_encode() around it");
  }
  return is_in_query ? url_encode(value) : in_path(place);
}

/// Returns the quote that is open at the end of the statement, or zero. The dialects disagree on
/// a backslash and on `#`, so no quote counts as open after one.
char open_quote(std::string_view sql) {
  for (std::size_t at = 0; (at = sql.find_first_of("'\"`-/#$", at)) != nowhere; ++at) {
    const std::string_view rest = sql.substr(at);
    if (rest.starts_with('#') || rest.starts_with("$$")) return 0;
    const bool is_quote = rest.find_first_of("'\"`") == 0;
    const std::string_view end = is_quote                 ? rest.substr(0, 1)
                                 : rest.starts_with("--") ? "\n"
                                 : rest.starts_with("/*") ? "*/"
                                                          : "";
    if (end.empty()) continue;
    const std::size_t length = rest.find(end, 1);
    if (is_quote && rest.substr(0, length).contains('\\')) return 0;
    if (length == nowhere) return is_quote ? rest.front() : '\0';
    at += length + end.size() - 1;
  }
  return 0;
}

/// In `id = ${x}`, a word would be taken for a column or for TRUE.
bool expects_name(std::string_view sql) {
  if (!sql.empty() && (is_word_byte(sql.back()) || sql.back() == '.')) return true;
  sql = sql.substr(0, sql.find_last_not_of(" \t\r\n") + 1);
  constexpr std::array words{"FROM", "JOIN", "INTO", "UPDATE", "TABLE", "EXISTS", "BY"};
  return std::ranges::any_of(words, [sql](std::string_view word) {
    return boost::algorithm::iends_with(sql, word) &&
           (sql.size() == word.size() || !is_word_byte(sql[sql.size() - word.size() - 1]));
  });
}

Inserted in_sql(const Insertion& place) {
  const std::string value(place.value);
  const char quote = open_quote(place.before);
  if (quote != 0 && !value.contains('\\') && !value.contains('\0')) {
    return boost::algorithm::replace_all_copy(value, std::string(1, quote), std::string(2, quote));
  }
  // A second minus sign would begin a comment.
  const std::size_t digits = value.starts_with('-') && !place.before.ends_with('-') ? 1 : 0;
  const bool is_numbers = value.find_first_not_of("0123456789., ", digits) == nowhere &&
                          value.find_first_of("0123456789") != nowhere;
  if (is_numbers || (is_word_with(value, ".") && expects_name(place.before))) return value;
  return std::unexpected(
      "{1} could change the statement: pass a value in params, or write raw() around SQL of your "
      "own");
}

}  // namespace

Inserted inserted(Syntax syntax, const Insertion& insertion) {
  switch (syntax) {
    case Syntax::url:
      return in_url(insertion);
    case Syntax::html:
      return html_escape(insertion.value);
    case Syntax::sql:
      return in_sql(insertion);
    case Syntax::shell:
      if (is_word_with(insertion.value, "-+.,/:=@")) break;
      return std::unexpected(
          "{1} could change the shell's command: pass it as a further argument or in environment, "
          "or write raw() around a command of your own");
    case Syntax::plain:
      break;
  }
  return std::string(insertion.value);
}

std::string_view conflict_with_literal(Syntax syntax, std::string_view literal) {
  if (syntax == Syntax::html && literal.contains('<')) {
    return "it builds HTML: write html_escape() around each value in it, or raw() around it all";
  }
  if (syntax == Syntax::sql && literal.contains('\'')) {
    return "it builds SQL: pass the values in params, or write raw() around it";
  }
  if (syntax == Syntax::url && literal.starts_with("%2") && literal.size() == 3) {
    return "it encodes the value itself: leave that out, or write raw() around it";
  }
  return {};
}

Inserted url_path(std::string_view path) {
  std::string encoded;
  for (const auto segment : std::views::split(path, '/')) {
    if (is_dot_segment(std::string_view(segment))) {
      return std::unexpected("{1} has the segment . or ..: give a path without them");
    }
    encoded += url_encode(std::string_view(segment)) + '/';
  }
  if (!encoded.empty()) encoded.pop_back();
  return encoded;
}

std::string html_escape(std::string_view text) {
  constexpr std::string_view special = "&<>\"'";
  constexpr std::array entities{"&amp;", "&lt;", "&gt;", "&quot;", "&#39;"};
  std::string escaped;
  for (const char letter : text) {
    if (const std::size_t at = special.find(letter); at != nowhere) {
      escaped += entities.at(at);
    } else {
      escaped += letter;
    }
  }
  return escaped;
}

}  // namespace stepd::expression
