#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "host/config/config.hpp"
#include "host/core/cluster/member.hpp"
#include "host/executors/workers/worker_hub.hpp"
#include "host/features/workers/functions/function_registry.hpp"
#include "host/features/workers/worker_reports.hpp"

namespace stepd::daemon {

/// Connects the workers to the rest of the daemon. It gives the host one catalogue of plugins and
/// pools, and exchanges the list of workers with other hosts. Any thread may call it.
class WorkerService final : public workers::Workers {
 public:
  /// All is borrowed. `member` is null on SQLite, and `local` runs the calls of plugins.
  WorkerService(const Config& config, cluster::Member* member, runtime::AttemptRunner& local,
                const workers::Surroundings& surroundings);

  [[nodiscard]] workers::WorkerHub& hub() { return hub_; }
  [[nodiscard]] FunctionRegistry& functions() { return functions_; }
  [[nodiscard]] workers::HostState host_state() const;
  /// Reads what absent step types last declared for their jobs (U19). Throws StoreError.
  void recall_settings();
  /// Admits workers, once the host has started. Throws StoreError.
  void open();
  /// Asks the workers to leave, because the host is about to stop (U7).
  void drain();
  /// Ends the threads that use the store. Call it after the host has stopped.
  void stop();
  /// The plugins have changed.
  void offer(runtime::LiveHost::Plugins plugins);

  [[nodiscard]] std::unique_ptr<workers::Receiver> connect(
      workers::Grant grant, std::shared_ptr<workers::Link> link) override;
  [[nodiscard]] std::vector<workers::WorkerLine> list() const override;
  [[nodiscard]] std::string worker_of(const engine::CallId& call) const override;
  void follow_drains() override;
  [[nodiscard]] workers::SilentCalls silent_calls() override;
  void bury(std::vector<engine::CallId> calls) override;
  void restart_plugin(const std::string& id) override;
  [[nodiscard]] engine::Duration return_time() const override { return return_time_; }

  /// These two carry WorkerReports between the hosts of a shared store.
  [[nodiscard]] std::string take_report(bool everything);
  /// Returns the plugins that the other host asks this one to restart.
  [[nodiscard]] std::vector<std::string> take_in_report(std::string_view report);

 private:
  [[nodiscard]] workers::Settings settings_of(const Config& config);
  void offer_pools(std::vector<engine::StepType> types);
  // These two need `mutex_`.
  void merge();
  void publish();

  runtime::LiveHost& host_;
  cluster::Member* const member_;
  std::atomic<workers::HostState> state_{workers::HostState::starting};

  std::mutex mutex_;  // It guards the next four, and is held until the host has a change.
  runtime::LiveHost::Plugins plugins_;
  std::vector<engine::StepType> pool_types_;
  decltype(engine::Catalogue::last_settings) last_settings_;
  std::shared_ptr<const engine::Catalogue> merged_;  // The host shares it.

  FunctionRegistry functions_;
  WorkerReports reports_;
  const engine::Duration return_time_;
  workers::WorkerHub hub_;

  std::mutex drains_mutex_;  // It guards the next, and keeps the readings in their order.
  std::optional<std::uint64_t> drains_revision_;
  cluster::PeriodicThread drains_reader_;  // It runs only on a shared store, and fills `reports_`.
};

}  // namespace stepd::daemon
