#pragma once

#include <boost/json/object.hpp>
#include <filesystem>
#include <string>
#include <vector>

#include "host/config/config.hpp"

/// These functions need the keys of all features.
namespace stepd::daemon {

struct KeyName;

/// What the environment says of where things are.
struct Surroundings {
  bool root = false;
  std::filesystem::path home;               // of the user; empty: unknown
  std::filesystem::path state_home;         // $XDG_STATE_HOME; empty: not set
  std::filesystem::path installed_plugins;  // empty: there is no such folder
  ConfigVariables variables{};
  bool is_worker = false;  // `stepd worker` has another default state folder.
};
[[nodiscard]] Surroundings surroundings_of_process();

/// Reads and completes the configuration. With any problem it is not to be used.
[[nodiscard]] LoadedConfig load_config(const Overrides& overrides,
                                       const Surroundings& surroundings);

/// The whole configuration in effect, as a file that could be read again.
[[nodiscard]] std::string to_toml(const Config& config);
/// All keys with their values, including the passwords that `to_toml` leaves out.
[[nodiscard]] boost::json::object to_json(const Config& config);

/// Returns `running` with the values that `wanted` has for the keys that need no restart.
[[nodiscard]] Config with_reloadable_keys(Config running, const Config& wanted);

/// The hosts of one store compare this hash of the keys that are marked `shared`. Paths, addresses
/// and passwords may differ.
[[nodiscard]] std::string shared_settings_hash(const Config& config);

[[nodiscard]] std::vector<KeyName> config_key_names();

}  // namespace stepd::daemon
