#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/config/current_config.hpp"
#include "host/core/cluster/periodic_thread.hpp"
#include "host/core/runtime/call_runner.hpp"
#include "host/core/runtime/host.hpp"
#include "host/executors/workers/workers.hpp"
#include "host/features/connectors/sources/outbox_claims.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/webhooks/webhooks.hpp"
#include "storage/access_store.hpp"
#include "storage/survey.hpp"

namespace stepd::daemon {

/// The doctor reports a problem at once. The status and the metrics wait until it has lasted.
enum class Report : std::uint8_t { at_once, if_lasting };

/// Says whether a host's plugin or a worker that takes calls has the step type and label of a
/// `JobHead::needs`.
[[nodiscard]] bool is_offered(const engine::Catalogue& catalogue, std::string_view needs);

/// The one list of the installation's problems, for the status, the doctor and the metrics (O5).
/// A kind of problem is a text in finding_texts.hpp, and a function that `list` calls. `start` is
/// for the owner's thread, and `list` for any.
class Problems {
 public:
  /// All are borrowed and outlive it.
  struct Parts {
    const CurrentConfig& config;
    runtime::Host& host;
    storage::Survey& survey;
    storage::AccessStore& audit;
    http::Webhooks& webhooks;
    workers::Workers& workers;
    runtime::CallRunner& runner;
    const OutboxClaims& outboxes;
    std::function<bool()> are_all_hosts_draining;  // It must not block.
  };
  explicit Problems(Parts parts) : at_(std::move(parts)) {}

  /// Call it when workers may connect.
  void start();
  /// Throws StoreError.
  [[nodiscard]] std::vector<http::Finding> list(Report report);

 private:
  [[nodiscard]] std::vector<http::Finding> unserved_backlogs(Report report);
  [[nodiscard]] std::vector<http::Finding> held_slots() const;
  [[nodiscard]] std::vector<http::Finding> troubled_workers() const;
  [[nodiscard]] std::vector<http::Finding> awaited_workers() const;
  [[nodiscard]] std::vector<http::Finding> refusing_webhooks() const;
  /// Notes what the catalogue has offered until now, so that a restart of workers is no problem.
  void follow_catalogue();
  [[nodiscard]] bool was_offered_lately(std::string_view needs);
  [[nodiscard]] engine::Duration restart_time() const;

  const Parts at_;
  std::mutex mutex_;  // It guards the next three.
  std::optional<engine::SteadyPoint> started_at_;
  std::shared_ptr<const engine::Catalogue> catalogue_ = at_.host.catalogue();
  std::map<std::string, engine::SteadyPoint> offered_until_;  // The key is a `backlog_key`.
  cluster::PeriodicThread thread_;
};

}  // namespace stepd::daemon
