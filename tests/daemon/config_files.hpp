#pragma once

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "host/daemon/config.hpp"
#include "tests/support/temporary_folder.hpp"

namespace stepd::daemon {

namespace fs = std::filesystem;

/// Configuration files in a folder of their own.
class Files {
 public:
  fs::path write(const std::string& name, const std::string& text) {
    const auto file = folder_.path() / name;
    fs::create_directories(file.parent_path());
    std::ofstream(file) << text;
    return file;
  }
  [[nodiscard]] fs::path path() const { return folder_.path(); }

  /// What loading this text as the configuration file gives.
  LoadedConfig load(const std::string& text, Overrides overrides = {}) {
    overrides.config_file = write("given.toml", text);
    return load_config(overrides, surroundings());
  }
  [[nodiscard]] Surroundings surroundings() const {
    return {.root = false, .home = path() / "home", .state_home = {}, .installed_plugins = {}};
  }

 private:
  support::TemporaryFolder folder_;
};

[[nodiscard]] inline std::vector<std::string> texts_of(const std::vector<ConfigProblem>& problems) {
  std::vector<std::string> texts;
  for (const auto& problem : problems) texts.push_back(to_text(problem));
  return texts;
}

}  // namespace stepd::daemon
