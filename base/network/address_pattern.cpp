#include "base/network/address_pattern.hpp"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <system_error>
#include <utility>

namespace stepd::network {
namespace {

constexpr std::string_view unix_prefix = "unix:";

/// DNS ignores case and a final dot.
[[nodiscard]] std::string canonical_name(std::string_view name) {
  std::string canonical(name.substr(0, name.find_last_not_of('.') + 1));
  for (char& letter : canonical) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return canonical;
}

/// The last label must begin with a letter, so that a mistyped address is not taken for a name.
[[nodiscard]] bool is_host_name(std::string_view name) {
  constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyz0123456789-_.";
  if (name.empty() || name.find_first_not_of(allowed) != std::string_view::npos) return false;
  if (name.starts_with('.') || name.find("..") != std::string_view::npos) return false;
  return name[name.rfind('.') + 1] >= 'a';
}

struct PlaceAndPort {
  std::string_view place{};
  std::optional<std::string_view> port{};
};

[[nodiscard]] PlaceAndPort split_port(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (text.starts_with('[')) {
    if (text.ends_with(']')) return {.place = text.substr(1, text.size() - 2)};
    if (colon == std::string_view::npos || text[colon - 1] != ']') return {.place = text};
    return {.place = text.substr(1, colon - 2), .port = text.substr(colon + 1)};
  }
  if (colon == std::string_view::npos || colon != text.find(':')) return {.place = text};
  return {.place = text.substr(0, colon), .port = text.substr(colon + 1)};
}

/// Adds the range to the pattern, or returns what is wrong with it.
[[nodiscard]] std::variant<AddressPattern, std::string> with_range(AddressPattern pattern,
                                                                   std::string_view text) {
  const auto parsed = parse_address_range(text);
  const auto* range = std::get_if<AddressRange>(&parsed);
  if (range == nullptr) {
    if (parse_ip_address(text.substr(0, text.find('/')))) return std::get<std::string>(parsed);
    return "\"" + pattern.text +
           "\" is not an address, a range or a host name: write it like 10.0.0.5, 10.0.0.0/8, "
           "[fd00::/8]:443, *.example.com, *:25 or unix:/run/shop.sock";
  }
  if (*range == AddressRange{.first = range->first} && range->first.is_unspecified()) {
    return "\"" + pattern.text + "\" matches nothing: write * for every address";
  }
  pattern.place = *range;
  return pattern;
}

}  // namespace

std::string to_text(const Destination& destination) {
  if (!destination.socket.empty()) return std::string(unix_prefix) + destination.socket;
  const std::string host = destination.address ? to_text(*destination.address) : destination.host;
  return (host.find(':') == std::string::npos ? host : "[" + host + "]") + ":" +
         std::to_string(destination.port);
}

bool AddressPattern::matches(const Destination& destination) const {
  if (port != 0 && port != destination.port) return false;
  if (const auto* range = std::get_if<AddressRange>(&place)) {
    return destination.address && range->contains(*destination.address);
  }
  if (const auto* host = std::get_if<HostName>(&place)) {
    const std::string name = canonical_name(destination.host);
    if (!host->name.starts_with('.')) return name == host->name;
    // A resolver would stop reading at a NUL, before the suffix.
    return name.ends_with(host->name) && is_host_name(name);
  }
  if (const auto* socket = std::get_if<UnixSocket>(&place)) {
    if (destination.socket.empty()) return false;
    // std::filesystem::equivalent refuses to compare sockets.
    std::error_code missing;
    const auto one = std::filesystem::canonical(socket->path, missing);
    const auto other = std::filesystem::canonical(destination.socket, missing);
    return socket->path == destination.socket || (!one.empty() && one == other);
  }
  return true;
}

std::optional<std::uint16_t> parse_port(std::string_view text) {
  std::uint16_t port = 0;
  const auto read = std::from_chars(text.begin(), text.end(), port);
  if (read.ec != std::errc{} || read.ptr != text.end() || port == 0) return std::nullopt;
  return port;
}

std::variant<AddressPattern, std::string> parse_address_pattern(std::string_view text) {
  AddressPattern pattern{.text = std::string(text)};
  if (std::ranges::any_of(text, [](unsigned char byte) { return byte < ' '; })) {
    return "an entry contains a control character: write each entry as a string of its own";
  }
  if (text.starts_with(unix_prefix)) {
    const std::string path(text.substr(unix_prefix.size()));
    if (!path.starts_with('/')) return "\"" + pattern.text + "\" needs an absolute path";
    pattern.place = AddressPattern::UnixSocket{path};
    return pattern;
  }
  const auto [place, port] = split_port(text);
  if (port) {
    pattern.port = parse_port(*port).value_or(0);
    if (pattern.port == 0) {
      return "\"" + pattern.text + "\" has a bad port: write HOST or HOST:PORT, with a number " +
             "from 1 to 65535 and without a scheme or a path";
    }
  }
  if (place == "*") return pattern;
  const bool has_wildcard = place.starts_with("*.");
  const std::string name = canonical_name(place.substr(has_wildcard ? 2 : 0));
  if (!is_host_name(name)) return with_range(std::move(pattern), place);
  pattern.place = AddressPattern::HostName{has_wildcard ? "." + name : name};
  return pattern;
}

}  // namespace stepd::network
