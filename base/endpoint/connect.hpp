#pragma once

#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/StreamSocket.h>

#include <string>

#include "base/endpoint/address.hpp"

namespace stepd::endpoint {

/// Without a `ca_file`, TLS trusts the system's authorities. Throws Unreachable and Untrusted.
[[nodiscard]] Poco::Net::StreamSocket connect(const Address& address, const std::string& ca_file);

/// Returns a GET request for a path of the API. The token may be empty.
[[nodiscard]] Poco::Net::HTTPRequest request_to(const Address& address, const std::string& path,
                                                const std::string& token);

}  // namespace stepd::endpoint
