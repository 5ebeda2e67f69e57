#include "plugins/grpc/checked_target.hpp"

#include <algorithm>
#include <cstdlib>
#include <initializer_list>
#include <optional>
#include <sstream>
#include <string_view>

#include "plugins/grpc/call.hpp"

namespace rpc {
namespace {

namespace network = stepd::network;

/// The library decodes escapes and reads ports loosely. Only a target that it must read in the same
/// way as this function is returned.
[[nodiscard]] std::optional<network::Destination> plain_destination(const std::string& authority) {
  constexpr std::string_view name_characters =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
  constexpr std::uint16_t default_port = 443;
  const std::size_t colon = authority.ends_with(']') ? std::string::npos : authority.rfind(':');
  const auto port = colon == std::string::npos ? std::optional(default_port)
                                               : network::parse_port(authority.substr(colon + 1));
  std::string host = authority.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
    if (!network::parse_ip_address(host)) return std::nullopt;
  } else if (host.empty() || host.find_first_not_of(name_characters) != std::string::npos) {
    return std::nullopt;
  }
  if (!port) return std::nullopt;
  return network::Destination{.host = host, .port = *port};
}

[[nodiscard]] std::string first_variable(std::initializer_list<const char*> names) {
  for (const char* name : names) {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): a plugin does not change its environment.
    if (const char* value = std::getenv(name)) return value;
  }
  return {};
}

/// This follows the library (its doc/environment_variables.md), but errs towards no proxy, because
/// the addresses of a direct connection are pinned.
[[nodiscard]] bool goes_through_proxy(std::string host) {
  const std::string proxy = first_variable({"grpc_proxy", "https_proxy", "http_proxy"});
  if (!proxy.starts_with("http://")) return false;
  std::string exceptions = first_variable({"no_grpc_proxy", "no_proxy"});
  for (std::string* text : {&host, &exceptions}) {
    for (char& letter : *text) {
      if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
      if (letter == ',') letter = ' ';
    }
  }
  std::istringstream suffixes{exceptions};
  for (std::string suffix; suffixes >> suffix;) {
    if (host.ends_with(suffix)) return false;
  }
  return true;
}

/// Writes the addresses in the syntax of the library's doc/naming.md. They are sorted, so that a
/// resolver that rotates them does not cause a new connection.
[[nodiscard]] std::string target_with(std::vector<network::IpAddress> addresses,
                                      std::uint16_t port) {
  std::ranges::sort(addresses, {}, &network::IpAddress::bytes);
  const bool are_ipv4 = std::ranges::all_of(addresses, &network::IpAddress::is_ipv4);
  std::string target = are_ipv4 ? "ipv4:" : "ipv6:";
  for (const network::IpAddress& address : addresses) {
    if (!are_ipv4) target += address.is_ipv4() ? "[::ffff:" : "[";
    target += to_text(address) + (are_ipv4 ? ":" : "]:") + std::to_string(port) + ",";
  }
  target.pop_back();
  return target;
}

/// Throws network::AddressDenied and CallFailed.
[[nodiscard]] CheckedTarget checked_host(const std::string& target,
                                         const network::EgressGuard& guard) {
  constexpr std::string_view dns = "dns:///";
  const std::string authority = target.substr(target.starts_with(dns) ? dns.size() : 0);
  const auto plain = plain_destination(authority);
  if (!guard.restricts(plain ? plain->port : 0)) {
    // The library keeps resolving names itself, since no cloud serves credentials over gRPC.
    if (plain) guard.check_if_numeric(plain->host, plain->port);
    return {.target = target};
  }
  if (!plain) {
    throw network::AddressDenied(authority + " cannot be checked: write it as HOST:PORT");
  }
  if (goes_through_proxy(plain->host)) {
    guard.check_behind_proxy(plain->host, plain->port);
    return {.target = target};
  }
  auto addresses = guard.permitted(plain->host, network::resolve(plain->host), plain->port);
  if (addresses.empty()) {
    throw CallFailed{CallFailed::Cause::status, "DNS resolution failed for " + authority,
                     Status::unavailable};
  }
  return {.target = target_with(std::move(addresses), plain->port), .authority = authority};
}

}  // namespace

CheckedTarget checked_target(const std::string& target, const network::EgressGuard& guard) {
  constexpr std::string_view unix_scheme = "unix:";
  try {
    if (!target.starts_with(unix_scheme)) return checked_host(target, guard);
    // The library would connect to another path than the one that is checked.
    if (target.find_first_of(std::string_view("%?#,\0", 5)) != std::string::npos) {
      throw network::AddressDenied(target + " cannot be checked: use a path without %, ?, # or ,");
    }
    guard.check_socket(target.substr(unix_scheme.size()));
    return {.target = target};
  } catch (const network::AddressDenied& denied) {
    throw CallFailed{CallFailed::Cause::denied, denied.what()};
  }
}

}  // namespace rpc
