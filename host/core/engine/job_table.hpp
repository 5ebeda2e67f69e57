#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/call_table.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_loads.hpp"
#include "host/core/engine/job_timers.hpp"
#include "host/core/engine/job_window.hpp"
#include "host/core/engine/tenant_table.hpp"
#include "host/core/engine/worker_slots.hpp"

namespace stepd::engine {

/// Owns the jobs in memory and their timers, and knows which jobs this turn has touched. It keeps
/// the counts of the window, the tenants and the lines for slots in step with its jobs.
class JobTable final {
 public:
  JobTable(const HostContext& host, JobIdSource& ids, TenantTable& tenants, const CallTable& calls,
           CallLanes& lanes, WorkerSlots& workers, JobWindow& window, JobLoads& loads)
      : host_(host),
        ids_(ids),
        tenants_(tenants),
        calls_(calls),
        lanes_(lanes),
        workers_(workers),
        window_(window),
        loads_(loads) {}

  ActiveJob& add(JobState job, JobSize size);
  void remove(ActiveJob& active);
  [[nodiscard]] ActiveJob* find(JobId id) const {
    const auto found = jobs_.find(id.value);
    return found == jobs_.end() ? nullptr : found->second.get();
  }
  [[nodiscard]] const auto& all() const { return jobs_; }

  /// The job is decided and recorded at the end of this turn.
  void touch(ActiveJob& active) {
    if (std::exchange(active.touched, true)) return;
    touched_.push_back(active.state().id);
  }
  /// Touches each job that is not leaving.
  void touch_all();
  [[nodiscard]] const std::vector<JobId>& touched() const { return touched_; }
  /// The job at this place of `touched()` is recorded ahead of the others.
  void skip_touched(std::size_t place) { touched_[place] = JobId{}; }
  [[nodiscard]] std::vector<JobId> take_touched() { return std::exchange(touched_, {}); }

  /// The job's steps that wait for a slot of this host do so no longer, and it is decided again.
  void withdraw_steps(ActiveJob& active);
  void leave_worker_lines(ActiveJob& active);

  /// Updates the job's part of the bytes in memory.
  void weigh(ActiveJob& active);
  /// Moves the job out of the window while only workers keep it in memory, and back in (U3).
  void update_window(ActiveJob& active);
  /// Lets the job return to the store if its tenant has too many bytes in memory (D13).
  void relieve_window(ActiveJob& active);

  /// Follows a change of the job's own timers.
  void note_timer(ActiveJob& active);
  [[nodiscard]] const JobTimers& timers() const { return timers_; }

 private:
  void note_body_left(const JobState& body);

  const HostContext& host_;
  JobIdSource& ids_;
  TenantTable& tenants_;
  const CallTable& calls_;
  CallLanes& lanes_;
  WorkerSlots& workers_;
  JobWindow& window_;
  JobLoads& loads_;

  boost::unordered_flat_map<std::int64_t, std::unique_ptr<ActiveJob>> jobs_;
  std::vector<JobId> touched_;
  JobTimers timers_;
};

}  // namespace stepd::engine
