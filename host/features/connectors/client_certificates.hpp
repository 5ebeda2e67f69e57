#pragma once

#include <map>
#include <string>

#include "host/config/config.hpp"

namespace stepd::daemon {

/// Returns by file when the certificates expire that this host presents to servers: each
/// certificate of a plugin or connection, and each `sslcert` of a database's or the store's URL.
/// An unreadable file is omitted, because its user reports that.
[[nodiscard]] std::map<std::string, engine::TimePoint> client_certificate_ends(
    const Config& config);

}  // namespace stepd::daemon
