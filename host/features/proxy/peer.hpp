#pragma once

#include <Poco/Net/StreamSocket.h>

#include <span>
#include <string>
#include <string_view>

#include "base/http/head.hpp"
#include "base/http/listener.hpp"
#include "base/network/address_range.hpp"

namespace stepd::http {

/// The other end of a connection, which may be a proxy (X51). Any thread.
class Peer {
 public:
  /// `address` is an IP address or a word such as "unix". The proxies are borrowed and outlive it.
  Peer(std::string address, std::span<const network::AddressRange> trusted_proxies);

  [[nodiscard]] bool is_trusted_proxy() const { return is_trusted_proxy_; }
  /// Returns the last address in X-Forwarded-For that is not a trusted proxy's. If the peer is not
  /// a trusted proxy, the header is ignored and the result is the peer's own address.
  [[nodiscard]] std::string client_address(const Head& head) const;

 private:
  [[nodiscard]] bool is_trusted(const network::IpAddress& address) const;

  std::string address_;
  std::span<const network::AddressRange> trusted_proxies_;
  bool is_trusted_proxy_ = false;
};

/// Returns an IP address, "unix", or "gone" if the peer has already closed the connection.
[[nodiscard]] std::string peer_address(const ListenAddress& listener,
                                       const Poco::Net::StreamSocket& socket);

/// Says whether a request has one of the headers that proxies add.
[[nodiscard]] bool is_forwarded(const Head& head);

}  // namespace stepd::http
