#include "base/cel/insertion.hpp"

#include <algorithm>
#include <array>
#include <boost/algorithm/string/predicate.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <ranges>

#include "base/encoding/url.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::expression {
namespace {

constexpr std::size_t nowhere = std::string_view::npos;

constexpr std::string_view may_be_parameters =
    "{1} may be parameters or one value: use the argument query or form, or write raw() or "
    "url_encode() around it";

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
  if (!place.is_encoded && place.value.contains('/')) {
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
  return place.is_encoded ? std::string(place.value) : text::percent_encoded(place.value);
}

Inserted in_parameters(const Insertion& place) {
  if (place.is_encoded) return std::string(place.value);
  const std::size_t sign = place.before.find_last_of("?#&=");
  const bool is_name = sign == nowhere || place.before[sign] != '=';
  if (is_name ? place.value.find_first_of("&=") != nowhere
              : place.value.starts_with('&') && !place.before.ends_with('=')) {
    return std::unexpected(may_be_parameters);
  }
  return text::percent_encoded(place.value);
}

Inserted in_url(const Insertion& place) {
  const std::string_view before = place.before;
  const std::string_view value = place.value;
  if (before.empty() && (value.contains("://") || value.starts_with('/'))) {
    if (!place.after.starts_with('/') || value.find_first_of("?#") == nowhere)
      return std::string(value);
    return std::unexpected(
        "{1} has ? or #, which would cut off the rest of the path: leave it out");
  }
  if (before.find_first_of("?#") != nowhere) return in_parameters(place);
  if (place.is_encoded) return in_path(place);
  const std::size_t scheme_end = before.find("://");
  if (scheme_end != nowhere && before.find('/') == scheme_end + 1 &&
      before.find('/', scheme_end + 3) == nowhere) {
    if (is_word_with(value, "-.:[]")) return std::string(value);
    return std::unexpected(
        "{1} is not a host name: put a / before a name, or write url_path() around a path");
  }
  if (value.find_first_of("?&") == 0 && !before.ends_with('/'))
    return std::unexpected(may_be_parameters);
  return in_path(place);
}

/// Whether the text ends inside double quotes, in which a backslash escapes the next character.
bool is_in_string(std::string_view text) {
  bool is_inside = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '"') is_inside = !is_inside;
    if (text[at] == '\\') ++at;
  }
  return is_inside;
}

/// A header's quoted string has the escapes of JSON for its quote and backslash (RFC 9110, 5.6.4).
Inserted in_json(Syntax syntax, const Insertion& place) {
  // A header has no escape for a line break, so the step gets it and refuses it.
  const bool is_line_break =
      syntax == Syntax::header && place.value.find_first_of("\r\n") != nowhere;
  if (is_in_string(place.before) && !is_line_break) {
    const std::string quoted = text::in_quotes(place.value);
    return quoted.substr(1, quoted.size() - 2);
  }
  if (syntax == Syntax::header || place.is_encoded || !place.is_string ||
      is_word_with(place.value, "-+.")) {
    return std::string(place.value);
  }
  return std::unexpected(
      "{1} could change the JSON: use the argument json, or write to_json() or raw() around it");
}

Inserted in_shell(const Insertion& place) {
  if (!place.value.empty() && !place.value.contains("..") &&
      is_word_with(place.value, "-+.,/:=@")) {
    return std::string(place.value);
  }
  return std::unexpected(
      "{1} could change the script after -c: pass it as a further argument or in environment, or "
      "write raw() around code of your own");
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
  std::string value(place.value);
  const char quote = open_quote(place.before);
  if (quote != 0 && !value.contains('\\') && !value.contains('\0')) {
    return boost::algorithm::replace_all_copy(value, std::string(1, quote), std::string(2, quote));
  }
  const bool is_numbers = value.find_first_not_of("0123456789., -") == nowhere &&
                          !value.contains("--") && !value.ends_with('-') &&
                          value.find_first_of("0123456789") != nowhere;
  if (is_numbers || (!place.is_string && is_word_with(value, "-+."))) {
    // A second minus sign would begin a comment.
    return value.starts_with('-') && place.before.ends_with('-') ? " " + value : value;
  }
  if (is_word_with(value, ".") && expects_name(place.before)) return value;
  return std::unexpected(
      "{1} could change the statement: pass a value in params, or write raw() around SQL of your "
      "own");
}

}  // namespace

Inserted inserted(Syntax syntax, const Insertion& insertion) {
  switch (syntax) {
    case Syntax::url:
      return in_url(insertion);
    case Syntax::form:
      return in_parameters(insertion);
    case Syntax::header:
    case Syntax::json:
      return in_json(syntax, insertion);
    case Syntax::html:
      if (insertion.is_encoded) break;
      // A mail's HTML may be a template too.
      return boost::algorithm::replace_all_copy(html_escape(insertion.value), "{{", "&#123;&#123;");
    case Syntax::sql:
      return in_sql(insertion);
    case Syntax::shell:
      return in_shell(insertion);
    case Syntax::mail_template:
      if (!insertion.value.contains("{{")) break;
      return std::unexpected(
          "{1} would be read as a template: pass it in values, or write raw() around it");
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
  const bool is_encoded = syntax == Syntax::url || syntax == Syntax::form;
  const bool is_quoted = syntax == Syntax::json || syntax == Syntax::header;
  if ((is_encoded && literal.starts_with("%2")) || (is_quoted && literal == R"(\")")) {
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
    encoded += text::percent_encoded(std::string_view(segment)) + '/';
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
