#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "host/core/engine/builds.hpp"
#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_table.hpp"
#include "host/core/engine/job_window.hpp"
#include "host/core/engine/tenant_table.hpp"
#include "host/core/engine/worker_slots.hpp"
#include "model/claim_jobs.hpp"

namespace stepd::engine {

/// Names the part of the backlog that hosts without these builds have set aside, and so can run.
[[nodiscard]] std::string own_quota_need(const std::vector<std::uint64_t>& foreign_targets);

/// Enforces the tenants' quotas of calls (Q12). A tenant at its quota gets no slot. Only as many of
/// its jobs are in memory as will start next, and the others form a backlog on disk. A job that
/// becomes due is claimed all the same, so it meets its deadline or returns a permit, and then
/// joins the backlog.
class CallQuotas final {
 public:
  CallQuotas(const HostContext& host, JobTable& jobs, TenantTable& tenants, CallLanes& lanes,
             WorkerSlots& workers, JobWindow& window, Builds& builds)
      : host_(host),
        jobs_(jobs),
        tenants_(tenants),
        lanes_(lanes),
        workers_(workers),
        window_(window),
        builds_(builds) {}

  void replace(Quotas quotas);
  /// It is called whenever the tenant's running calls or its quota have changed.
  void update(TenantLoad& tenant);
  /// Keeps or frees the call that is reserved for the tenant's `PassedOverStep`.
  void review_passed_over(TenantLoad& tenant);
  [[nodiscard]] std::size_t steps_per_call() const { return host_.settings.shares_work ? 1 : 2; }

  /// Says whether one more job of this tenant may come into memory.
  [[nodiscard]] bool has_room(const std::string& tenant) const;
  /// Says whether the tenant's next job has to queue in the backlog. Some tenant must have a quota.
  [[nodiscard]] bool is_behind(const std::string& tenant) const {
    return backlogs_.contains(tenant) || !has_room(tenant);
  }
  /// Says whether a new job stays on disk for its tenant's quota.
  [[nodiscard]] bool must_wait(const JobDefinition& job) const {
    return tenants_.quotas() && !job.is_own && is_behind(job.tenant);
  }
  /// Sends such a job to the backlog.
  void hold(NewJob& made, const JobDefinition& definition);
  void note_backlog(const std::string& tenant) { backlogs_[tenant] = Stage::waits_for_room; }
  /// Another host may have left jobs of further tenants in the backlog.
  void doubt_backlog() { is_in_doubt_ = true; }

  /// Returns a claim of the backlog if one is worth making. The caller must send it to the store.
  [[nodiscard]] std::optional<ClaimJobs> next_claim();
  /// Returns false if the answer is that of the workers' backlogs.
  [[nodiscard]] bool end_claim(const JobsClaimed& answer);
  /// The job has come into memory with that answer, and other hosts have further builds.
  void check_hand_over(ActiveJob& active);

  /// Returns the quotas for a claim of the workers' backlogs, or null if there are none.
  [[nodiscard]] std::shared_ptr<const ClaimQuotas> begin_worker_claim();
  void end_worker_claim(const JobsClaimed& answer);

 private:
  enum class Stage : std::uint8_t { waits_for_room, has_room, is_being_claimed };
  struct Claim {
    std::shared_ptr<const ClaimQuotas> quotas{};  // The request to the store shares them.
    std::size_t limit = 0;
    bool follows_workers = false;  // A claim of the workers' backlogs is answered first.
  };

  [[nodiscard]] std::size_t plan_claim();
  /// Returns null without quotas.
  [[nodiscard]] std::shared_ptr<const ClaimQuotas> quotas_for_claim() const;
  /// Notes the tenants of which the answered claim may have left jobs because of their quotas.
  void note_backlogs(const ClaimQuotas& asked, const JobsClaimed& answer);

  const HostContext& host_;
  JobTable& jobs_;
  TenantTable& tenants_;
  CallLanes& lanes_;
  WorkerSlots& workers_;
  JobWindow& window_;
  Builds& builds_;

  /// These tenants may have jobs in the backlog, and new jobs queue behind those.
  std::map<std::string, Stage> backlogs_;
  bool is_in_doubt_ = false;
  /// The backlog's first jobs need another host, so this one claims only its own part until then.
  std::optional<SteadyPoint> own_part_until_;
  std::string own_part_;  // The backlog was last divided for this `own_quota_need`.
  std::optional<Claim> pending_;
  std::shared_ptr<const ClaimQuotas> worker_claim_;  // The workers' pending claim shares these.
};

}  // namespace stepd::engine
