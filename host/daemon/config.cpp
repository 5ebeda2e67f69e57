#include "host/daemon/config.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <system_error>

#include "host/config/config_variables.hpp"
#include "host/features/access/secret_text.hpp"
#include "host/features/config_keys.hpp"
#include "host/features/plugins/plugin_config.hpp"

namespace stepd::daemon {

namespace {

namespace fs = std::filesystem;

/// The keys are read in this order.
Keys<Config> keys_of_features() {
  Keys<Config> keys;
  for (const auto keys_of :
       {host_keys,    file_keys,       worker_keys, retention_keys, job_keys,
        door_keys,    webhook_keys,    proxy_keys,  sso_keys,       dtm_keys,
        egress_keys,  monitoring_keys, quota_keys,  job_test_keys,  plugin_keys,
        process_keys, database_keys,   secret_keys, broker_keys,    connection_keys}) {
    keys.append_range(keys_of());
  }
  return keys;
}

/// `--check-config` prints these first and in this order. A new key need not be listed.
constexpr std::string_view printed_order =
    " state_dir plugins files files_groups listen token_file plugins_auto_rollback plugins_lock"
    " workers connections_max log_level log_format stop_grace worker_lease worker_outage in_process"
    " environment kill_after retention store limits signatures process step retry tls proxy sso"
    " webhooks audit dtm egress traces quotas rehearsal plugin connection database secret broker ";

std::string variable(const char* name) {
  const char* value = std::getenv(name);
  return value ? value : "";
}

fs::path default_state_dir(const Surroundings& at) {
  const fs::path name = at.is_worker ? "stepd-worker" : "stepd";
  if (at.root) return "/var/lib" / name;
  // The XDG base directory specification: a relative path is to be ignored.
  if (at.state_home.is_absolute()) return at.state_home / name;
  if (!at.home.empty()) return at.home / ".local/state" / name;
  return {};
}

/// The file that is read when none is named; empty: there is none.
fs::path default_file(const fs::path& state_dir) {
  std::error_code ignored;  // what cannot be looked at is not there
  for (const auto& file : {state_dir / "stepd.toml", fs::path("/etc/stepd/stepd.toml")}) {
    if (fs::is_regular_file(file, ignored)) return file;
  }
  return {};
}

/// The same folder has the same path, whether it was given with a slash at its end or not.
fs::path full_path(const fs::path& folder) {
  const fs::path full = fs::absolute(folder).lexically_normal();
  return full.has_filename() ? full : full.parent_path();
}

void complete(LoadedConfig& loaded, const Surroundings& at) {
  auto& config = loaded.config;
  if (config.state_dir.empty()) {
    loaded.problems.push_back({.place = "--state-dir",
                               .key = {},
                               .message = "there is no default state folder: neither "
                                          "XDG_STATE_HOME nor HOME is set; name a folder"});
    return;
  }
  config.state_dir = full_path(config.state_dir);
  if (config.plugins.empty()) {
    config.plugins.push_back(config.state_dir / "plugins");
    if (!at.installed_plugins.empty()) config.plugins.push_back(at.installed_plugins);
  }
  for (auto& folder : config.plugins) folder = full_path(folder);
  if (config.listen.empty()) {
    config.listen.push_back("unix:" + (config.state_dir / "stepd.sock").string());
  }
  check_doors(loaded);
  check_fences(loaded);
  check_passwords(loaded);
  check_secrets(loaded);
}

void override(LoadedConfig& loaded, const Overrides& by) {
  auto& config = loaded.config;
  if (by.state_dir) config.state_dir = *by.state_dir;
  if (!by.plugins.empty()) config.plugins = by.plugins;
  if (!by.listen.empty()) config.listen = by.listen;
  if (by.workers) {
    config.workers = *by.workers;
    config.spare_slots = 0;
  }
  if (by.log_level) config.log_level = *by.log_level;
  if (!by.in_process.empty()) take_in_process(config, by.in_process);
  if (by.real_steps) config.real_steps = true;
  config.dev = by.dev;
  for (const fs::path& file : by.followed_plugins) {
    config.followed_plugins.insert(fs::absolute(file).lexically_normal());
  }
}

}  // namespace

Surroundings surroundings_of_process() {
  std::error_code error;
  const auto program = fs::read_symlink("/proc/self/exe", error);
  auto installed = (program.parent_path() / STEPD_PLUGINS_FROM_PROGRAM).lexically_normal();
  if (error || !fs::is_directory(installed, error)) installed.clear();
  return {.root = ::geteuid() == 0,
          .home = variable("HOME"),
          .state_home = variable("XDG_STATE_HOME"),
          .installed_plugins = installed};
}

LoadedConfig load_config(const Overrides& overrides, const Surroundings& surroundings) {
  LoadedConfig loaded;
  loaded.config.state_dir = overrides.state_dir.value_or(
      state_dir_in(surroundings.variables).value_or(default_state_dir(surroundings)));
  loaded.file = overrides.config_file.value_or(default_file(loaded.config.state_dir));
  read_file_and_variables(loaded, surroundings.variables, [&](TomlReader& at) {
    read_keys(keys_of_features(), at, loaded.config);
  });
  override(loaded, overrides);
  complete_store(loaded, overrides);
  complete(loaded, surroundings);
  name_variables(loaded.problems, surroundings.variables);
  return loaded;
}

std::string to_toml(const Config& config) {
  Settings settings = settings_of(keys_of_features(), config);
  std::ranges::stable_sort(
      settings, {}, [](const Setting& each) { return printed_order.find(" " + each.name + " "); });
  return to_toml(settings);
}

boost::json::object to_json(const Config& config) {
  return to_json(settings_of(keys_of_features(), config));
}

Config with_reloadable_keys(Config running, const Config& wanted) {
  reload_keys(keys_of_features(), running, wanted);
  return running;
}

std::string shared_settings_hash(const Config& config) {
  Config shared;
  share_keys(keys_of_features(), shared, config);
  return access::hash_of(to_toml(shared));
}

std::vector<KeyName> config_key_names() { return names_of(keys_of_features()); }

}  // namespace stepd::daemon
