#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/http/head.hpp"
#include "base/http/listener.hpp"
#include "base/http/problem.hpp"
#include "host/features/access/access.hpp"
#include "host/features/proxy/peer.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// What the guards of all connections share.
struct GuardSettings {
  Mount dtm{};
  PublicUrl public_url{};
  std::vector<network::AddressRange> trusted_proxies{};
};

/// Finds out who speaks on one connection. At the unix socket the kernel tells (X3); at a port a
/// token does, shown by a program or by our own page (X4). A page elsewhere can make a browser send
/// requests here (CSRF), also under a name of its own that it lets point here (DNS rebinding);
/// Origin and Host give both away. One thread at a time.
class Guard {
 public:
  /// Where no tokens are carried, whoever reaches the port may ask what DTM's clients do, no more.
  /// Access, address and settings are borrowed and outlive it.
  Guard(access::Access& access, const ListenAddress& address, Carries carries,
        const Poco::Net::StreamSocket& socket, const GuardSettings& settings);

  /// Throws Refusal (400, 401, 403, 429). Whether the host is well may be asked without a token, as
  /// a probe needs no secret, and so may the files of the dashboard, which have to ask for one.
  [[nodiscard]] access::Caller admit(const Head& head) const;

 private:
  [[nodiscard]] bool is_ours(std::string_view authority) const;
  [[nodiscard]] bool is_local(const Head& head) const;
  [[nodiscard]] std::string door_of(const Head& head) const;
  void demand_tls_or_proxy(const Head& head) const;
  void keep_pages_out(const Head& head) const;
  [[nodiscard]] access::Caller by_token(const Head& head) const;
  [[nodiscard]] access::Caller by_proxy(const Head& head, const access::SignOn& sign_on) const;
  void demand_own_page(const Head& head, const std::string& actor) const;
  [[noreturn]] void turn_away(const Head& head, const access::Denial& denial, Problem told) const;

  access::Access& access_;
  const ListenAddress& address_;
  const Carries carries_;
  const GuardSettings& settings_;
  const Peer peer_;
  const access::Caller local_user_;  // It is empty at a port.
};

}  // namespace stepd::http
