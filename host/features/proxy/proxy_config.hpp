#pragma once

#include <vector>

#include "base/http/listener.hpp"
#include "base/network/address_range.hpp"
#include "host/config/config.hpp"
#include "host/features/proxy/public_url.hpp"

/// The table `[proxy]`.
namespace stepd::daemon {

[[nodiscard]] http::PublicUrl public_url(const ProxyConfig& proxy);
[[nodiscard]] std::vector<network::AddressRange> trusted_proxies(const ProxyConfig& proxy);
/// Says whether the addresses in `listen` may take plain HTTP beyond loopback.
[[nodiscard]] http::Carries api_carries(const ProxyConfig& proxy);

}  // namespace stepd::daemon
