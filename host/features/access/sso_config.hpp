#pragma once

#include <memory>

#include "host/config/config.hpp"
#include "host/features/access/sign_on.hpp"

namespace stepd::daemon {

/// Opens the secret's file, or notes why that is impossible.
void check_sso(LoadedConfig& loaded);
/// Returns null if single sign-on is off.
[[nodiscard]] std::shared_ptr<const access::SignOn> sign_on_of(const Config& config);

}  // namespace stepd::daemon
