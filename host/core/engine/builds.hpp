#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/engine/absent_workers.hpp"
#include "host/core/engine/active_job.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_window.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::engine {

/// The job is left to another host, and is set aside as soon as its last calls here are over.
[[nodiscard]] inline bool is_handed_over(const ActiveJob& active, const HostContext& host) {
  return host.draining || active.is_surplus || active.worker_use.is_wanted ||
         static_cast<bool>(active.hand_over);
}

/// The ready step is not left to the job's next host.
[[nodiscard]] inline bool is_called_here(const ActiveJob& active, StepIndex step,
                                         const HostContext& host) {
  if (host.draining || active.is_surplus || active.worker_use.reserved_until != SteadyPoint{})
    return false;
  return !active.hand_over || active.hand_over->last_calls.contains(step);
}

/// Follows the builds of step types as they come and go (J8), and hands a job to the host that has
/// the build of its next step (N8).
class Builds final {
 public:
  Builds(const HostContext& host, JobWindow& window) : host_(host), window_(window) { offer_all(); }

  /// Returns the catalogue that is to replace the host's. See `AbsentWorkers`.
  [[nodiscard]] std::shared_ptr<const Catalogue> with_absent_workers(
      std::shared_ptr<const Catalogue> offered);
  [[nodiscard]] const AbsentWorkers& absent_workers() const { return absent_workers_; }
  /// The host's catalogue has replaced `previous`.
  void note_change(const Catalogue& previous);
  /// Further workers may be about to connect (H3).
  [[nodiscard]] bool expects_pools() const { return host_.now.steady < pools_expected_until_; }

  /// Makes the jobs due that wait on disk for this `JobHead::needs`.
  void offer(std::string_view need) { types_to_offer_.emplace(need); }
  /// Offers each loaded type, and the backlog of the quotas, which may have changed.
  void offer_all();
  [[nodiscard]] bool has_offers() const { return !types_to_offer_.empty(); }
  [[nodiscard]] OfferTypes take_offers() { return {std::exchange(types_to_offer_, {})}; }

  /// Sets or clears `ActiveJob::hand_over`.
  void plan_hand_over(ActiveJob& active);
  /// Returns the targets of the builds that only other hosts have. See `ClaimJobs`.
  [[nodiscard]] const std::vector<std::uint64_t>& foreign_targets() const {
    return foreign_targets_;
  }
  /// These targets count as foreign too, and name workers (U20).
  [[nodiscard]] const std::set<std::uint64_t>& worker_targets() const { return worker_targets_; }
  [[nodiscard]] bool has_foreign_targets() const { return !foreign_targets_.empty(); }

 private:
  /// Makes the jobs due that wait for this type. Its backlog stays, if it is a type of workers.
  void offer_type(const std::string& name);
  void update_foreign_targets();

  const HostContext& host_;
  JobWindow& window_;

  AbsentWorkers absent_workers_;
  std::vector<std::uint64_t> foreign_targets_ = targets_elsewhere(*host_.catalogue);
  std::set<std::uint64_t> worker_targets_;
  std::set<std::string> types_to_offer_;
  SteadyPoint pools_expected_until_{};
};

}  // namespace stepd::engine
