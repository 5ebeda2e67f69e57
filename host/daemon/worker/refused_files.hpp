#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "host/core/call/plugin_line.hpp"
#include "host/core/runtime/call_secrets.hpp"

namespace stepd::daemon {

/// Lists the plugin files that a worker refuses, for the message `refusals` (U14). One thread at a
/// time may call it.
class RefusedFiles {
 public:
  /// Hashes the files, which the registry does only for those that name a plugin. Call it before
  /// loading them, so that the refusal of a half-copied file never gets the whole file's hash.
  void hash(const std::vector<std::filesystem::path>& files);

  /// Returns the field `files` of the message.
  [[nodiscard]] std::string list(const std::vector<plugin::PluginLine>& lines,
                                 runtime::CallSecrets& secrets) const;

 private:
  std::map<std::string, std::string> hashes_;  // The key is the file's path.
};

}  // namespace stepd::daemon
