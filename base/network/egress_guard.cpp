#include "base/network/egress_guard.hpp"

#include <ifaddrs.h>
#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <memory>
#include <tuple>

namespace stepd::network {
namespace {

/// If the interfaces cannot be listed, every address counts as local.
[[nodiscard]] bool is_of_this_machine(const IpAddress& address) {
  const std::vector<IpAddress> local = local_addresses();
  return local.empty() || std::ranges::find(local, address) != local.end();
}

[[nodiscard]] bool listens_on(const EgressRule& rule, std::uint16_t port) {
  return std::ranges::any_of(rule.own, [port](const AddressPattern& own) {
    return own.port != 0 && (port == 0 || own.port == port);
  });
}

[[nodiscard]] std::vector<IpAddress> look_up(const std::string& host, int flags) {
  addrinfo hints{};
  hints.ai_flags = flags;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* first = nullptr;
  if (::getaddrinfo(host.c_str(), nullptr, &hints, &first) != 0) return {};
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner(first, &::freeaddrinfo);
  std::vector<IpAddress> addresses;
  for (const addrinfo* each = first; each != nullptr; each = each->ai_next) {
    if (const auto address = ip_address_of(*each->ai_addr)) addresses.push_back(*address);
  }
  return addresses;
}

}  // namespace

EgressGuard EgressGuard::of_plugin(std::string_view plugin) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): the daemon sets it before it loads a plugin.
  const char* const text = std::getenv(egress_variable(plugin).c_str());
  EgressGuard guard(decode_egress_rule(plugin, text == nullptr ? "" : text));
  // NOLINTNEXTLINE(concurrency-mt-unsafe): see above.
  const char* const file = std::getenv(cluster_listeners_variable(plugin).c_str());
  if (file != nullptr) guard.cluster_file_ = file;
  return guard;
}

EgressRule EgressGuard::cluster_rule() const {
  EgressRule rule{.plugin = rule_.plugin};
  if (cluster_file_.empty()) return rule;
  std::ifstream file(cluster_file_);
  for (std::string line; std::getline(file, line);) {
    auto parsed = parse_address_pattern(line);
    auto* const pattern = std::get_if<AddressPattern>(&parsed);
    if (pattern != nullptr) rule.own.push_back(std::move(*pattern));
  }
  return rule;
}

bool EgressGuard::restricts(std::uint16_t port) const {
  return !rule_.allow.entries.empty() || !rule_.deny.entries.empty() || listens_on(rule_, port) ||
         listens_on(cluster_rule(), port);
}

std::optional<Denial> EgressGuard::denial_at(Destination destination) const {
  const EgressRule cluster = cluster_rule();
  destination.is_local =
      destination.address &&
      (listens_on(rule_, destination.port) || listens_on(cluster, destination.port)) &&
      is_of_this_machine(*destination.address);
  if (auto denial = denial_of(cluster, destination); denial && denial->is_own_port) return denial;
  return denial_of(rule_, std::move(destination));
}

std::vector<IpAddress> EgressGuard::permitted(const std::string& host,
                                              const std::vector<IpAddress>& addresses,
                                              std::uint16_t port) const {
  std::vector<IpAddress> kept;
  std::string first_denial;
  for (const IpAddress& address : addresses) {
    const auto denial = denial_at({.host = host, .address = address, .port = port});
    if (!denial) {
      kept.push_back(address);
    } else if (denial->is_own_port) {
      throw AddressDenied(denial->message);
    } else if (first_denial.empty()) {
      first_denial = denial->message;
    }
  }
  if (kept.empty() && !first_denial.empty()) throw AddressDenied(first_denial);
  return kept;
}

void EgressGuard::check_behind_proxy(const std::string& host, std::uint16_t port) const {
  if (!restricts(port)) return check_if_numeric(host, port);
  const auto check = [&](std::optional<IpAddress> address) {
    const auto denial = denial_at({.host = host, .address = address, .port = port});
    if (denial) throw AddressDenied(denial->message);
  };
  const std::vector<IpAddress> addresses = resolve(host);
  if (addresses.empty()) check(std::nullopt);
  for (const IpAddress& address : addresses) check(address);
}

void EgressGuard::check_if_numeric(const std::string& host, std::uint16_t port) const {
  std::ignore = permitted(host, look_up(host, AI_NUMERICHOST), port);
}

void EgressGuard::check_socket(const std::string& path) const {
  if (const auto denial = denial_at({.socket = path})) throw AddressDenied(denial->message);
}

std::vector<IpAddress> local_addresses() {
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return {};
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> owner(first, &::freeifaddrs);
  std::vector<IpAddress> addresses;
  for (const ifaddrs* each = first; each != nullptr; each = each->ifa_next) {
    if (each->ifa_addr == nullptr) continue;
    if (const auto address = ip_address_of(*each->ifa_addr)) addresses.push_back(*address);
  }
  return addresses;
}

std::vector<IpAddress> resolve(const std::string& host) { return look_up(host, 0); }

}  // namespace stepd::network
