#include "plugins/brokers/url.hpp"

#include <charconv>
#include <stdexcept>
#include <utility>

namespace brokers {

std::string percent_decoded(std::string_view text) {
  std::string plain;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '%') {
      plain += text[at];
      continue;
    }
    const std::string_view digits = text.substr(at + 1, 2);
    unsigned char byte = 0;
    const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), byte, 16);
    if (digits.size() != 2 || read.ptr != digits.data() + 2 || byte == 0) {
      throw std::invalid_argument{"has a % without two digits after it"};
    }
    plain += static_cast<char>(byte);
    at += 2;
  }
  return plain;
}

namespace {

/// What stands before the mark, and what after it; without one all stands before it.
[[nodiscard]] std::pair<std::string_view, std::string_view> split(std::string_view text,
                                                                  std::string_view mark) {
  const std::size_t at = text.find(mark);
  if (at == text.npos) return {text, {}};
  return {text.substr(0, at), text.substr(at + mark.size())};
}

[[nodiscard]] std::uint16_t port_in(std::string_view text) {
  std::uint16_t port = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), port);
  if (read.ec != std::errc{} || read.ptr != text.data() + text.size() || port == 0) {
    throw std::invalid_argument{"has no port from 1 to 65535 after the host"};
  }
  return port;
}

void read_place(Url& url, std::string_view place) {
  if (const std::size_t at = place.rfind('@'); at != place.npos) {
    const std::string_view user = place.substr(0, at);
    if (user.find(':') != user.npos) {
      throw std::invalid_argument{
          "has a password in it: name the file that holds it instead (password_file)"};
    }
    url.user = percent_decoded(user);
    place.remove_prefix(at + 1);
  }
  const bool is_bracketed = place.starts_with('[');
  const auto [host, rest] = split(place, is_bracketed ? "]" : ":");
  url.host = percent_decoded(is_bracketed ? host.substr(1) : host);
  const std::string_view port = is_bracketed && rest.starts_with(':') ? rest.substr(1) : rest;
  if (!port.empty()) url.port = port_in(port);
}

}  // namespace

Url Url::from(std::string_view text) {
  const auto [scheme, address] = split(text, "://");
  const auto [front, options] = split(address, "?");
  const auto [place, path] = split(front, "/");
  Url url;
  url.scheme = scheme;
  read_place(url, place);
  url.path = percent_decoded(path);
  for (std::string_view rest = options; !rest.empty();) {
    const auto [option, others] = split(rest, "&");
    const auto [name, value] = split(option, "=");
    if (name != "socket" && name != "ssl_ca") {
      throw std::invalid_argument{"has the option " + std::string{name} +
                                  ", and known are socket and ssl_ca"};
    }
    (name == "socket" ? url.socket : url.ssl_ca) = percent_decoded(value);
    rest = others;
  }
  if (url.host.empty() && url.socket.empty()) {
    throw std::invalid_argument{"names no host"};
  }
  return url;
}

}  // namespace brokers
