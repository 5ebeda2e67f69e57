#include "base/text/blotter.hpp"

#include <algorithm>

#include "base/json/json_cursor.hpp"
#include "base/text/escaped_search.hpp"

namespace stepd::text {

void Blotter::add(std::string_view secret) {
  const auto keep = [this](std::string_view form) {
    if (form.size() >= shortest && std::ranges::count(forms_, form) == 0) forms_.emplace_back(form);
  };
  if (secret.size() < shortest) return;
  keep(secret);
  const std::string literal = in_quotes(secret);
  keep(std::string_view(literal).substr(1, literal.size() - 2));
  // An address is often shown without its query, and a secret may be any part of one.
  keep(secret.substr(0, secret.find_first_of("?#")));
  // What is printed is logged line by line.
  for (std::size_t at = 0; at < secret.size();) {
    const std::size_t end = std::min(secret.find_first_of("\r\n", at), secret.size());
    keep(secret.substr(at, end - at));
    at = end + 1;
  }
  std::ranges::sort(forms_, std::greater{}, &std::string::size);
}

std::string Blotter::blotted(std::string text) const {
  constexpr std::string_view blot = "[secret]";
  const auto has = [&text](char mark) { return text.find(mark) != std::string::npos; };
  const bool has_escapes = !forms_.empty() && (has('\\') || has('%') || has('+'));
  for (const std::string& form : forms_) {
    for (auto at = text.find(form); at != std::string::npos;
         at = text.find(form, at + blot.size())) {
      text.replace(at, form.size(), blot);
    }
    if (!has_escapes) continue;
    // Backslashes at the end cannot be told from those of what follows, so they stay.
    const auto sought = std::string_view(form).substr(0, form.find_last_not_of('\\') + 1);
    if (sought.size() >= shortest)
      text = with_escaped_replaced(text, {.sought = sought, .by = blot});
  }
  return text;
}

JsonText Blotter::blotted(const JsonText& json) const {
  if (forms_.empty()) return json;
  std::string out;
  std::string_view rest = json.view();
  for (;;) {
    const std::size_t begin = rest.find_first_of("\"-0123456789");
    out += rest.substr(0, begin);
    if (begin == std::string_view::npos) return JsonText(std::move(out));
    const std::string_view token = JsonCursor(rest.substr(begin)).take();
    const std::string said = token.starts_with('"') ? unquoted(token) : std::string(token);
    const std::string left = blotted(said);
    out += left == said ? std::string(token) : in_quotes(left);
    rest.remove_prefix(begin + token.size());
  }
}

}  // namespace stepd::text
