#pragma once

#include <memory>
#include <optional>
#include <span>
#include <variant>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/call_quotas.hpp"
#include "host/core/engine/call_table.hpp"
#include "host/core/engine/free_queues.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_table.hpp"
#include "host/core/engine/job_window.hpp"
#include "host/core/engine/queues_and_limits.hpp"
#include "host/core/engine/tenant_table.hpp"

namespace stepd::engine {

/// Returns the slot of the permit that a job needs at the gate of its schedule or queue.
[[nodiscard]] inline PermitSlot slot_at(Gate gate) {
  return gate == Gate::schedule ? schedule_slot : queue_slot;
}

/// Returns the schedule that has submitted the job. A rerun or an undo is no firing.
[[nodiscard]] std::optional<SemaphoreOwner> schedule_of_firing(const JobDefinition& job);

/// Owns the queues and limits. It asks for their permits on behalf of jobs and calls, and gives
/// them back (L1, Q1, K1, S1). The store grants them.
class Admissions final {
 public:
  Admissions(const HostContext& host, JobIdSource& ids, JobTable& jobs, const TenantTable& tenants,
             const CallTable& calls, JobWindow& window, CallQuotas& quotas)
      : host_(host),
        ids_(ids),
        jobs_(jobs),
        tenants_(tenants),
        calls_(calls),
        window_(window),
        quotas_(quotas) {
    replace(host.settings.queues_and_limits);
  }

  [[nodiscard]] const QueuesAndLimits& semaphores() const { return semaphores_; }
  /// See `QueuesAndLimits::put`.
  std::optional<PolicyEdit> put(const StoredDefinition& row) {
    return semaphores_.put(row, host_.now.wall);
  }
  void replace(std::span<const StoredDefinition> rows);

  /// Lets a new job that stays on disk wait for its start time or ask for its first permit. Returns
  /// false if the job is left as it was.
  bool hold_at_gate(NewJob& made, const JobDefinition& definition);
  /// Likewise lets a message's job wait for the earlier ones of its correlation id (M34).
  bool hold_in_order(NewJob& made, const JobDefinition& definition,
                     const Subscription& subscription);
  /// Does the same for a request to an instance that is not delayed (I10).
  void hold_request(NewJob& made, const JobDefinition& definition);
  /// Lets a delayed request ask for its instance once its time has come (I12).
  void ask_for_instance(ActiveJob& active);
  /// Lets a new job go on in this turn as if its queue had granted the permit that it asks for.
  void start_in_free_queue(NewJob& made, std::shared_ptr<const JobDefinition> definition,
                           BatchId batch);
  /// Learns whether the queues of those jobs were free.
  void settle(const BatchOutcome& outcome) { free_queues_.settle(outcome, host_.now.steady); }

  using GateAnswer = std::variant<PermitRequest, Admitted, Error>;
  /// The job must wait at the gate of its schedule or queue.
  [[nodiscard]] GateAnswer ask_at_gate(const JobState& job);
  /// Drops a job whose jitter is over if its schedule has stopped (K6). Returns whether it has.
  [[nodiscard]] bool withdraw_firing(ActiveJob& active);
  /// Leaves the job's overall place in its queue while it waits for a retry, or asks for that place
  /// again (Q19).
  void vacate_or_return(ActiveJob& active);

  /// The ready step has the permit for its call, or needs none. Otherwise it is asked for.
  [[nodiscard]] bool may_call(ActiveJob& active, StepIndex step) {
    return (!semaphores_.has_limits() && active.permits.empty()) ||
           obtain_call_permit(active, step);
  }
  void park_at_damaged_limits(ActiveJob& active);
  /// Gives back the permits that the job needs no longer, and lets the others follow its priority.
  void return_permits(ActiveJob& active);
  /// Tags the job for each breaker that one of its calls has failed for in this change (Q5).
  void tag_for_breakers(Change& change) const;

 private:
  [[nodiscard]] Permit new_permit(const JobState& job, PermitSlot slot, SemaphoreOwner owner);
  void wait_on_disk(NewJob& made, std::optional<Due> due, JobWord word);
  [[nodiscard]] bool obtain_call_permit(ActiveJob& active, StepIndex step);
  [[nodiscard]] bool needs(const JobState& job, const Permit& permit) const;

  const HostContext& host_;
  JobIdSource& ids_;
  JobTable& jobs_;
  const TenantTable& tenants_;
  const CallTable& calls_;
  JobWindow& window_;
  CallQuotas& quotas_;

  QueuesAndLimits semaphores_;
  FreeQueues free_queues_;
};

}  // namespace stepd::engine
