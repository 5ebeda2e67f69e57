#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/job_size.hpp"
#include "host/core/engine/worker_slots.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/claim_jobs.hpp"

namespace stepd::engine {

/// This step has returned a limit's grant at the quota. While it waits for the next grant, it keeps
/// one call of the quota, or a busy limit and a busy quota would never have room together (Q12).
struct PassedOverStep {
  JobId job{};
  StepIndex step = 0;
  std::optional<SteadyPoint> keeps_call_until{};  // It is set while the step waits for the limit.
};

/// What one tenant has in the engine.
struct TenantLoad {
  std::size_t jobs = 0;  // in memory
  CallLanes::Tenant calls{};
  std::size_t jobs_on_workers = 0;  // These are among `jobs`, but outside the window (U3).
  WorkerSlots::Tenant worker_calls{};
  CallLanes::Tenant own_calls{};  // Jobs that stepd runs for itself make these, outside the quota.
  Quota quota{};
  /// Under a quota of calls, these steps may have a grant or an unanswered request of a limit.
  std::set<std::pair<JobId, StepIndex>> permit_steps{};
  std::size_t reserved = 0;  // So many calls of the quota are kept for those requests.
  std::optional<PassedOverStep> passed_over{};
  std::size_t window_bytes = 0;

  /// Returns whether the tenant has a quota of calls.
  bool note_permit(JobId job, StepIndex step) {
    if (quota.calls_max != 0) permit_steps.emplace(job, step);
    return quota.calls_max != 0;
  }

  [[nodiscard]] bool keeps_call_for(JobId job) const {
    return passed_over && passed_over->job == job && passed_over->keeps_call_until.has_value();
  }
  [[nodiscard]] CallLanes::Tenant& lane_share(bool is_own) { return is_own ? own_calls : calls; }
  [[nodiscard]] std::size_t running() const { return calls.taken() + worker_calls.running; }
  [[nodiscard]] bool is_at_quota() const {
    return quota.calls_max != 0 && running() + reserved >= quota.calls_max;
  }
  /// Counts the steps that use the quota of calls or are next to use it. Below the quota, a step
  /// that waits for a worker lacks a slot, possibly for long, and must not keep other jobs out.
  [[nodiscard]] std::size_t steps_for_quota() const {
    return running() + reserved + calls.waiting() + (is_at_quota() ? worker_calls.waiting : 0);
  }
  [[nodiscard]] std::size_t jobs_in_window() const { return jobs - jobs_on_workers; }
  [[nodiscard]] std::size_t places() const { return places_of(jobs_in_window(), window_bytes); }
};

/// The tenants of the jobs in memory. A job looks its tenant up once, when it arrives. An entry
/// keeps its address while the tenant has a job, a step that waits for a slot, or a slot.
class TenantTable {
 public:
  [[nodiscard]] TenantLoad& add_job(const std::string& name) {
    auto found = tenants_.find(name);
    if (found == tenants_.end()) {
      drop_idle_if_large();
      found = tenants_.try_emplace(name).first;
      if (quotas_) found->second.quota = quotas_->of(name);
    }
    if (found->second.jobs++ == 0) ++with_jobs_;
    return found->second;
  }
  void remove_job(TenantLoad& tenant) {
    if (--tenant.jobs == 0) --with_jobs_;
  }

  /// A job of a tenant with a quota of calls has come into memory, and has no ready step yet.
  void note_arrival(const std::string& name) { ++arrivals_[name]; }
  [[nodiscard]] std::size_t arrivals(const std::string& name) const {
    const auto found = arrivals_.find(name);
    return found == arrivals_.end() ? 0 : found->second;
  }
  void end_turn() { arrivals_.clear(); }

  /// It is null unless some tenant has a quota of calls or of priority. Claims share it.
  [[nodiscard]] const std::shared_ptr<const Quotas>& quotas() const { return quotas_; }
  void set_quotas(Quotas quotas) {
    for (auto& [name, tenant] : tenants_) tenant.quota = quotas.of(name);
    const bool is_used = quotas.any(
        [](const Quota& quota) { return quota.calls_max != 0 || quota.priority_max.has_value(); });
    quotas_ = is_used ? std::make_shared<const Quotas>(std::move(quotas)) : nullptr;
  }
  /// Returns the priority that the job is scheduled with (Q13).
  [[nodiscard]] std::int32_t priority_of(const JobState& job) const {
    return quotas_ ? quotas_->of(job.definition->tenant).capped(job.priority) : job.priority;
  }
  [[nodiscard]] std::map<std::string, TenantLoad>& all() { return tenants_; }
  [[nodiscard]] const std::map<std::string, TenantLoad>& all() const { return tenants_; }

  /// The number of tenants that have a job in memory.
  [[nodiscard]] std::size_t with_jobs() const { return with_jobs_; }
  [[nodiscard]] std::size_t places_taken_by(const std::string& name) const {
    const auto found = tenants_.find(name);
    return found == tenants_.end() ? 0 : found->second.places();
  }
  [[nodiscard]] std::vector<HeldJobs> held() const {
    std::vector<HeldJobs> held;
    held.reserve(with_jobs_);
    for (const auto& [name, tenant] : tenants_) {
      if (tenant.jobs != 0) held.push_back({name, tenant.places()});
    }
    return held;
  }
  [[nodiscard]] std::vector<HeldJobs> held_on_workers() const {
    std::vector<HeldJobs> held;
    for (const auto& [name, tenant] : tenants_) {
      if (tenant.jobs_on_workers != 0) held.push_back({name, tenant.jobs_on_workers});
    }
    return held;
  }

 private:
  static constexpr std::size_t size_kept = 64;

  /// Idle entries stay for a while, so that a tenant's next job allocates nothing.
  void drop_idle_if_large() {
    if (tenants_.size() < size_max_) return;
    std::erase_if(tenants_, [](const auto& entry) {
      return entry.second.jobs == 0 && entry.second.reserved == 0 && entry.second.calls.is_idle() &&
             entry.second.own_calls.is_idle() && entry.second.worker_calls.running == 0;
    });
    size_max_ = std::max(size_kept, 2 * tenants_.size());
  }

  std::map<std::string, TenantLoad> tenants_;
  std::map<std::string, std::size_t> arrivals_;
  std::shared_ptr<const Quotas> quotas_;
  std::size_t with_jobs_ = 0;
  std::size_t size_max_ = size_kept;
};

}  // namespace stepd::engine
