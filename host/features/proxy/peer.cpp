#include "host/features/proxy/peer.hpp"

#include <Poco/Exception.h>
#include <Poco/Net/IPAddress.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "host/features/proxy/identity_headers.hpp"

namespace stepd::http {
namespace {

/// Some load balancers append the client's port: "10.0.0.1:4711" or "[fd00::1]:4711".
std::optional<network::IpAddress> parse_hop(std::string_view hop) {
  hop.remove_prefix(std::min(hop.find_first_not_of(" \t"), hop.size()));
  hop = hop.substr(0, hop.find_last_not_of(" \t") + 1);
  if (hop.starts_with('[')) return network::parse_ip_address(hop.substr(1, hop.find(']') - 1));
  if (std::ranges::count(hop, ':') == 1) hop = hop.substr(0, hop.find(':'));
  return network::parse_ip_address(hop);
}

}  // namespace

Peer::Peer(std::string address, std::span<const network::AddressRange> trusted_proxies)
    : address_(std::move(address)), trusted_proxies_(trusted_proxies) {
  if (trusted_proxies_.empty()) return;
  // A link-local address ends with its zone: "fe80::1%eth0".
  const auto parsed = network::parse_ip_address(address_.substr(0, address_.find('%')));
  is_trusted_proxy_ = parsed && is_trusted(*parsed);
}

bool Peer::is_trusted(const network::IpAddress& address) const {
  return std::ranges::any_of(trusted_proxies_,
                             [&address](const auto& range) { return range.contains(address); });
}

/// Each proxy appends the address of its own peer, to the header or as a further one. Whatever
/// stands before the first untrusted address was written by the client. An entry that is not an
/// address ends the search at the proxy that wrote it.
std::string Peer::client_address(const Head& head) const {
  if (!is_trusted_proxy_) return address_;
  std::string nearest = address_;
  for (auto field = head.fields.rbegin(); field != head.fields.rend(); ++field) {
    if (!same_name(field->name, "X-Forwarded-For")) continue;
    for (std::string_view hops = field->value; !hops.empty();) {
      const std::size_t comma = hops.rfind(',');
      const bool is_first = comma == std::string_view::npos;
      const auto hop = parse_hop(is_first ? hops : hops.substr(comma + 1));
      if (!hop) return nearest;
      nearest = network::to_text(*hop);
      if (!is_trusted(*hop)) return nearest;
      hops = hops.substr(0, is_first ? 0 : comma);
    }
  }
  return nearest;
}

std::string peer_address(const ListenAddress& listener, const Poco::Net::StreamSocket& socket) try {
  return listener.is_unix() ? "unix" : socket.peerAddress().host().toString();
} catch (const Poco::Exception&) {
  return "gone";
}

bool is_forwarded(const Head& head) {
  constexpr std::string_view family = "X-Forwarded-";
  return std::ranges::any_of(head.fields, [family](const Field& field) {
    return same_name(field.name.substr(0, family.size()), family) ||
           same_name(field.name, "Forwarded") || same_name(field.name, "X-Real-IP") ||
           same_name(field.name, "Via") || same_name(field.name, proxy_secret_header);
  });
}

}  // namespace stepd::http
