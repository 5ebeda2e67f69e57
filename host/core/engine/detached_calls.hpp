#pragma once

#include <map>
#include <optional>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/call_table.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_table.hpp"
#include "host/core/engine/left_sessions.hpp"

namespace stepd::engine {

/// Returns the report of a call whose result will never come.
[[nodiscard]] CallReported lost_call(const CallId& call, const char* message);

/// Counts the leases of the calls that may run out of this host's reach (N6, U6), until a worker
/// names them (U12) or they are lost. It also lets their jobs pass to the host that their worker
/// has reached (U17).
class DetachedCalls final {
 public:
  DetachedCalls(const HostContext& host, JobTable& jobs, CallTable& calls)
      : host_(host), jobs_(jobs), calls_(calls) {}

  void keep(const CallsKept& event);
  /// The call's session has ended, and its slot has been freed.
  void detach(const CallReported& report, CallTrack& track);
  /// Counts the calls that may have outlived the job's last host as running until their lease ends.
  /// `passed_on` is the due time and the wait of the job's head; see `pass_on`.
  void inherit(ActiveJob& active, const Due& passed_on);
  void shorten_leases(const SessionLeft& event);
  [[nodiscard]] bool has_leases() const { return !lease_ends_.empty(); }

  void release_wanted(const JobsWanted& event);
  void end_reservation(ActiveJob& active);
  /// Forgets the detached calls of a job as it is released, and says how long they may run.
  void pass_on(const ActiveJob& active, JobHead& head);

  [[nodiscard]] std::optional<SteadyPoint> wake_at() const;
  /// Returns the report of the next call whose lease has ended.
  [[nodiscard]] std::optional<CallReported> next_lost();
  void end_due_reservations();

 private:
  void reserve(ActiveJob& active);

  const HostContext& host_;
  JobTable& jobs_;
  CallTable& calls_;

  std::multimap<SteadyPoint, CallId> lease_ends_;  // Each call is lost then, unless it is adopted.
  LeftSessions left_sessions_;
  std::multimap<SteadyPoint, JobId> reservations_;  // See `WorkerUse::reserved_until`.
};

}  // namespace stepd::engine
