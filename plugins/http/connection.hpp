#pragma once

#include <Poco/Net/IPAddress.h>
#include <Poco/Net/StreamSocket.h>

#include <cstdint>
#include <string>
#include <vector>

#include "base/network/egress_guard.hpp"
#include "plugins/http/interruption.hpp"

namespace http {

/// Those of a name, or the address itself. Throws what Poco::Net::DNS throws.
[[nodiscard]] std::vector<Poco::Net::IPAddress> addresses_of(const std::string& host);

/// Returns those of `addresses_of` that the guard permits. Also throws network::AddressDenied.
[[nodiscard]] std::vector<Poco::Net::IPAddress> permitted_addresses(
    const std::string& host, std::uint16_t port, const stepd::network::EgressGuard& guard);

/// The connection that is made first. The addresses are tried in turn, the next one as soon as the
/// one before has failed or kept silent for a moment (RFC 8305, 5). Throws ExchangeFailed.
[[nodiscard]] Poco::Net::StreamSocket connect(const std::vector<Poco::Net::IPAddress>& addresses,
                                              std::uint16_t port, Interruption& interruption);

}  // namespace http
