#pragma once

#include <string>
#include <string_view>

#include "host/config/config.hpp"

/// The table [store], `--store` and `--host-name`. No message quotes a password.
namespace stepd::daemon {

/// Returns the configuration with the URL that `url_file` holds now (X11).
[[nodiscard]] Config with_current_login(Config config);

/// What is wrong with a store's URL, and the remedy; empty: nothing.
[[nodiscard]] std::string fault_of_store_url(const std::string& url);
/// Of a URL that has no fault.
[[nodiscard]] std::string without_password(std::string_view url);

}  // namespace stepd::daemon
