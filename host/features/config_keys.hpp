#pragma once

#include <chrono>
#include <string>

#include "host/config/config.hpp"
#include "host/config/key.hpp"

/// The configuration keys of each feature. A `*_config.cpp` in its folder defines them.
namespace stepd::daemon {

using namespace std::chrono_literals;

[[nodiscard]] Keys<Config> host_keys();
[[nodiscard]] Keys<Config> file_keys();
[[nodiscard]] Keys<Config> worker_keys();
[[nodiscard]] Keys<Config> retention_keys();
[[nodiscard]] Keys<Config> job_keys();
[[nodiscard]] Keys<Config> job_test_keys();
[[nodiscard]] Keys<Config> door_keys();
[[nodiscard]] Keys<Config> webhook_keys();
[[nodiscard]] Keys<Config> proxy_keys();
/// They must be read after the proxy's.
[[nodiscard]] Keys<Config> sso_keys();
[[nodiscard]] Keys<Config> dtm_keys();
[[nodiscard]] Keys<Config> egress_keys();
[[nodiscard]] Keys<Config> monitoring_keys();
/// They must be read after the jobs' limits.
[[nodiscard]] Keys<Config> quota_keys();
[[nodiscard]] Keys<Config> plugin_keys();
[[nodiscard]] Keys<Config> process_keys();
[[nodiscard]] Keys<Config> database_keys();
[[nodiscard]] Keys<Config> secret_keys();
[[nodiscard]] Keys<Config> broker_keys();
/// They must be read after the plugins' `environment`.
[[nodiscard]] Keys<Config> connection_keys();

/// Returns the key `name`, which says how long the store keeps one kind of record.
[[nodiscard]] Key<Config> retention_period(const std::string& name, const std::string& kind);
/// Prints the key's URL without its password.
void leave_out_password(Setting& url);

/// Applies the command line, reads `url_file` and gives the host its default name.
void complete_store(LoadedConfig& loaded, const Overrides& overrides);
/// Notes what the listeners would say of addresses, token and certificate, without listening.
/// Leaves `token_file` empty where none is in use.
void check_doors(LoadedConfig& loaded);
/// Notes the plugins that are to be fenced in and to run in the daemon's process, which has none.
void check_fences(LoadedConfig& loaded);
/// Notes the passwords of databases and brokers that no plugin could see.
void check_passwords(LoadedConfig& loaded);
/// Notes names of secrets that have no table.
void check_secrets(LoadedConfig& loaded);

}  // namespace stepd::daemon
