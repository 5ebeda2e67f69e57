#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "host/config/config.hpp"

/// Configuration keys that are set in the environment: `STEPD_CONFIG_KEY` and
/// `STEPD_CONFIG_TABLE__KEY`. They are merged into the file's table before that is read.
namespace stepd::daemon {

class TomlReader;

/// Removes the configuration variables from the environment of this process, so that no plugin
/// inherits them, and returns them. It must be called before any thread starts.
[[nodiscard]] ConfigVariables take_config_variables();

/// The environment of this process with these variables added, as `NAME=VALUE`.
[[nodiscard]] std::vector<std::string> environment_with(const ConfigVariables& variables);

/// The state folder that the variables name, which decides where the default file is.
[[nodiscard]] std::optional<std::filesystem::path> state_dir_in(const ConfigVariables& variables);

/// Reads `loaded.file`, if there is one, with the variables laid over it.
void read_file_and_variables(LoadedConfig& loaded, const ConfigVariables& variables,
                             const std::function<void(TomlReader& top_level)>& read);

/// Adds the name of the variable to each problem that names only the key that it sets.
void name_variables(std::vector<ConfigProblem>& problems, const ConfigVariables& variables);

}  // namespace stepd::daemon
