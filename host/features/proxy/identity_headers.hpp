#pragma once

#include <string_view>

#include "base/http/head.hpp"
#include "host/config/sign_on_settings.hpp"
#include "host/features/access/caller.hpp"

namespace stepd::http {

inline constexpr std::string_view proxy_secret_header = "X-Stepd-Proxy-Secret";

/// Says whether a request claims to come from a user who has signed in at the proxy.
[[nodiscard]] bool names_user(const Head& head, const access::SignOnSettings& settings);

/// Returns that claim, which is not yet verified. Throws Refusal (400) for a malformed header.
[[nodiscard]] access::ProxyClaim claim_in(const Head& head, const access::SignOnSettings& settings);

}  // namespace stepd::http
