#pragma once

#include <optional>
#include <span>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/admissions.hpp"
#include "host/core/engine/call_table.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_table.hpp"
#include "host/core/engine/tenant_table.hpp"
#include "host/core/engine/worker_slots.hpp"

namespace stepd::engine {

/// Decides which ready steps wait for a worker in memory, in the lines of `WorkerSlots`, and which
/// jobs wait in a backlog on disk (U3).
class WorkerSteps final {
 public:
  WorkerSteps(const HostContext& host, JobTable& jobs, const TenantTable& tenants,
              const CallTable& calls, WorkerSlots& workers, Admissions& admissions)
      : host_(host),
        jobs_(jobs),
        tenants_(tenants),
        calls_(calls),
        workers_(workers),
        admissions_(admissions) {}

  [[nodiscard]] bool is_for_workers(const JobState& job, StepIndex step) const;
  /// Returns the type of the job's only first step, if a worker's slot is all that the job will
  /// wait for. Such a job can join the backlog without being loaded.
  [[nodiscard]] const WorkerSlots::Type* first_type(const Acceptance& accepted);
  [[nodiscard]] bool may_join_backlog(const ActiveJob& active,
                                      std::span<const StepIndex> steps) const;
  /// Lets these ready steps wait in memory, or else sends their job to the backlog.
  void wait(ActiveJob& active, std::span<const StepIndex> steps);
  /// A job with this head has gone to disk.
  void note_backlogs(const JobHead& head);

  /// Sets the timer if steps still wait. When it fires, stalled steps return to their backlogs.
  void watch_lines();
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const { return lines_check_at_; }
  void fire_timer();

 private:
  /// The demand has no pools while the step asks for a permit.
  [[nodiscard]] WorkerSlots::Demand demand_of(ActiveJob& active, StepIndex step);

  const HostContext& host_;
  JobTable& jobs_;
  const TenantTable& tenants_;
  const CallTable& calls_;
  WorkerSlots& workers_;
  Admissions& admissions_;

  std::optional<SteadyPoint> lines_check_at_;
};

}  // namespace stepd::engine
