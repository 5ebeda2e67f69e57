#pragma once

#include <chrono>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "model/id.hpp"

namespace stepd::plugin {

/// Remembers the plugin files whose start has failed, and when to try each again (A13). Any thread
/// may call it.
class StartRetries final {
 public:
  struct Failure {
    std::string plugin{};
    engine::ModuleHash module{};
    std::vector<std::string> step_types{};
  };

  void note(const std::filesystem::path& file, Failure failure);
  /// Ends the retries of the plugin's files.
  void forget(const std::string& plugin);
  [[nodiscard]] std::optional<Failure> failure_of(const std::filesystem::path& file) const;

  /// The file is being looked at. It is due again only if another failure is noted.
  void begin(const std::filesystem::path& file);
  [[nodiscard]] std::vector<std::filesystem::path> due() const;

 private:
  struct Retry {
    Failure failure{};
    std::chrono::seconds backoff{};
    std::optional<std::chrono::steady_clock::time_point> at{};
  };

  mutable std::mutex mutex_;
  std::map<std::filesystem::path, Retry> retries_;
};

}  // namespace stepd::plugin
