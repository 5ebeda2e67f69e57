#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "host/executors/plugin_loader/containment.hpp"
#include "host/executors/plugin_process/pool/process_pool.hpp"
#include "host/executors/plugin_process/process_floor.hpp"

namespace stepd::contained {

/// A pool of processes for each plugin. Outlives what it has opened.
class ProcessContainment final : public plugin::Containment {
 public:
  /// Throws std::system_error when what a host before has left does not end (see ProcessRecord).
  explicit ProcessContainment(ProcessSettings settings) : floor_(std::move(settings)) {}
  ~ProcessContainment() override;

  std::variant<plugin::ContainedPlugin, plugin::BadDescription> open(
      const std::filesystem::path& module, const std::string& plugin,
      const boost::json::object& configuration, const plugin::SecretPlaces& secrets) override;
  std::variant<plugin::ContainedPlugin, plugin::BadDescription> open_preview(
      const std::filesystem::path& module, const std::string& plugin,
      const boost::json::object& configuration, const plugin::SecretPlaces& secrets) override;

  /// The host is stopping, so no deploy or reload waits any longer for a build to start.
  void cancel_starts();
  /// Returns what the threads of these calls are doing. Any thread may call it.
  [[nodiscard]] engine::CallsObserved observe(const std::vector<engine::CallId>& calls);

 private:
  [[nodiscard]] std::shared_ptr<ProcessPool> pool_of(const std::string& plugin);
  [[nodiscard]] std::variant<plugin::ContainedPlugin, plugin::BadDescription> open_in(
      std::shared_ptr<ProcessPool> pool, const std::string& plugin, ProcessPool::Build planned);

  ProcessFloor floor_;
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<ProcessPool>> pools_;  // Its modules also own a pool.
};

}  // namespace stepd::contained
