#include "base/cel/url.hpp"

#include <algorithm>

#include "base/encoding/url.hpp"

namespace stepd::expression {
namespace {

bool is_ascii_letter(char letter) {
  return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z');
}

bool is_alphanumeric_or(char letter, std::string_view others) {
  return is_ascii_letter(letter) || (letter >= '0' && letter <= '9') ||
         others.find(letter) != std::string_view::npos;
}

bool is_scheme(std::string_view scheme) {
  return !scheme.empty() && is_ascii_letter(scheme.front()) &&
         std::ranges::all_of(scheme, [](char letter) { return is_alphanumeric_or(letter, "+-."); });
}

/// Whether the text is empty, or a colon and digits.
bool is_port_suffix(std::string_view text) {
  return text.empty() ||
         (text.front() == ':' && text.find_first_not_of("0123456789", 1) == std::string_view::npos);
}

}  // namespace

std::optional<std::string> url_host(std::string_view url) {
  auto [scheme, user_info, authority, rest] = text::split_web_url(url);
  // Clients disagree on whether a backslash ends the authority.
  if (!is_scheme(scheme.substr(0, scheme.rfind(':'))) || user_info.contains('\\')) return {};
  const bool is_bracketed = authority.starts_with('[');
  if (is_bracketed) authority.remove_prefix(1);
  const std::size_t end = std::min(authority.find(is_bracketed ? ']' : ':'), authority.size());
  if (end == 0 || (is_bracketed && end == authority.size())) return {};
  if (!is_port_suffix(authority.substr(is_bracketed ? end + 1 : end))) return {};

  std::string host(authority.substr(0, end));
  for (char& letter : host) {
    const bool is_ascii = static_cast<unsigned char>(letter) < 0x80U;
    if (is_ascii && !is_alphanumeric_or(letter, "-._~%!$&'()*+,;=:")) return {};
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return host;
}

}  // namespace stepd::expression
