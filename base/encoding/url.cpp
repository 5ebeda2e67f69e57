#include "base/encoding/url.hpp"

#include <boost/algorithm/hex.hpp>
#include <boost/url/grammar/hexdig_chars.hpp>
#include <boost/url/rfc/unreserved_chars.hpp>
#include <charconv>
#include <iterator>

// Only the header-only grammar of Boost.URL is used. Debian's archive of the rest does not fit into
// a plugin, and its shared library would override the symbols of a plugin's own version of Boost.
namespace stepd::text {
namespace {

std::string encoded_except(std::string_view text, const auto& is_plain) {
  std::string encoded;
  for (const char& byte : text) {
    if (is_plain(byte)) {
      encoded += byte;
    } else {
      encoded += '%';
      boost::algorithm::hex(&byte, &byte + 1, std::back_inserter(encoded));
    }
  }
  return encoded;
}

/// Returns the byte of the escape that the text starts with, if it starts with one.
std::optional<char> escaped_byte(std::string_view text) {
  if (text.size() < 3 || text[0] != '%') return std::nullopt;
  const auto high = boost::urls::grammar::hexdig_value(text[1]);
  const auto low = boost::urls::grammar::hexdig_value(text[2]);
  if (high < 0 || low < 0) return std::nullopt;
  return static_cast<char>(high * 16 + low);
}

/// Returns the text before the mark, or all of it if there is none, and leaves what follows it.
std::string_view take_until(std::string_view& text, std::string_view mark) {
  const std::string_view front = text.substr(0, text.find(mark));
  text.remove_prefix(front.size() == text.size() ? front.size() : front.size() + mark.size());
  return front;
}

std::optional<std::uint16_t> port_in(std::string_view digits) {
  std::uint16_t port = 0;
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), port);
  const bool is_port = error == std::errc() && end == digits.end() && port != 0;
  return is_port || digits.empty() ? std::optional(port) : std::nullopt;
}

}  // namespace

std::string percent_encoded(std::string_view text) {
  return encoded_except(text, boost::urls::unreserved_chars);
}

std::string percent_encoded(std::string_view text, std::string_view marks) {
  return encoded_except(
      text, [marks](char byte) { return byte > ' ' && byte <= '~' && !marks.contains(byte); });
}

std::optional<std::string> percent_decoded(std::string_view text) {
  for (auto at = text.find('%'); at != text.npos; at = text.find('%', at + 1)) {
    if (!escaped_byte(text.substr(at))) return std::nullopt;
  }
  return percent_decoded_leniently(text);
}

std::string percent_decoded_leniently(std::string_view text) {
  std::string decoded;
  while (!text.empty()) {
    const std::optional<char> byte = escaped_byte(text);
    decoded += byte.value_or(text.front());
    text.remove_prefix(byte ? 3 : 1);
  }
  return decoded;
}

QueryField take_query_field(std::string_view& query) {
  std::string_view field = take_until(query, "&");
  if (!field.contains('=')) return {field, std::nullopt};
  const std::string_view name = take_until(field, "=");
  return {name, field};
}

WebUrlParts split_web_url(std::string_view url) {
  const std::size_t begin = url.contains("://") ? url.find("://") + 3 : 0;
  const std::string_view authority = url.substr(begin, url.find_first_of("/?#", begin) - begin);
  const std::size_t server = authority.contains('@') ? authority.rfind('@') + 1 : 0;
  return {url.substr(0, begin), authority.substr(0, server), authority.substr(server),
          url.substr(begin + authority.size())};
}

UrlParts split_url(std::string_view url) {
  UrlParts parts{.scheme = take_until(url, "://")};
  parts.path = take_until(url, "?");
  std::string_view authority = take_until(parts.path, "/");
  if (const std::size_t at = authority.rfind('@'); at != authority.npos) {
    parts.user_info = authority.substr(0, at);
    authority.remove_prefix(at + 1);
  }
  if (authority.starts_with('[')) {
    parts.host = take_until(authority, "]").substr(1);
    if (authority.starts_with(':')) authority.remove_prefix(1);
  } else {
    parts.host = take_until(authority, ":");
  }
  parts.port = port_in(authority);
  while (!url.empty()) {
    const auto [name, value] = take_query_field(url);
    parts.options.emplace_back(name, value.value_or(""));
  }
  return parts;
}

}  // namespace stepd::text
