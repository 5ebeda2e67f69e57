#include "host/core/engine/detached_calls.hpp"

#include <algorithm>
#include <utility>

namespace stepd::engine {

CallReported lost_call(const CallId& call, const char* message) {
  return {call, {.kind = OutcomeKind::lost, .error = {"lost", message, {}}}};
}

void DetachedCalls::keep(const CallsKept& event) {
  for (const CallId& call : event.calls) {
    CallTrack* track = calls_.find(call);
    if (auto* attached = track ? std::get_if<AttachedCall>(&track->state) : nullptr)
      attached->is_kept = true;
  }
}

/// A worker that is not out of reach may have had a pong until now, so its call's whole lease
/// begins again.
void DetachedCalls::detach(const CallReported& report, CallTrack& track) {
  const Duration lease = std::max(host_.settings.worker_lease, track.lease);
  const std::optional<Duration>& rest = report.detachment->lease_left;
  DetachedCall detached{.since = host_.now.steady - (lease - rest.value_or(lease))};
  if (rest || !track.outlasts_host()) {
    detached.until = detached.since + lease;
    lease_ends_.emplace(*detached.until, report.call);
  }
  track.worker_slot = {};
  track.state = detached;
  if (ActiveJob* active = host_.ending ? jobs_.find(report.call.job) : nullptr)
    jobs_.touch(*active);
}

/// A host that has a store to itself knows that the last pong was sent before its own start. The
/// worker goes by the lease that it was told, which may be longer than this host's.
void DetachedCalls::inherit(ActiveJob& active, const Due& passed_on) {
  const JobState& job = active.state();
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const CallId call{job.id, state.last_call};
    if (!is_in_call(state)) continue;
    active.was_set_aside({}, {});  // The wait on record is not that of a timer.
    if (calls_.find(call) != nullptr) continue;
    const bool is_on_worker = is_pool_build(state.module);
    // The request of a host that has had this state folder has ended with its process (A8).
    const bool is_extended = host_.is_shared() && state.worker.lease != Duration{} &&
                             state.worker.session_token != host_.settings.place_token;
    if (!is_on_worker && !is_extended) continue;
    const SteadyPoint since =
        host_.is_shared() ? host_.now.steady : host_.started_at.value_or(host_.now.steady);
    const Duration lease =
        std::max(is_on_worker ? host_.settings.worker_lease : Duration{}, state.worker.lease);
    Duration rest = lease;
    if (passed_on.span != Duration{}) {
      // However long the job was on disk, a worker gets a moment to bring its result (U16).
      const Duration on_disk =
          std::max(host_.now.wall - passed_on.at - (host_.now.steady - since), Duration{});
      const Duration least = std::min(passed_on.span, host_.settings.worker_lease);
      rest = std::min(lease, std::max(passed_on.span - on_disk, least));
    }
    SteadyPoint until = since + rest;
    if (const auto lacked = left_sessions_.lacked_since(call, state))
      until = std::min(until, *lacked + host_.settings.worker_lease);
    calls_.add(call, {.state = DetachedCall{until, since - (lease - rest), !is_on_worker},
                      .step = step,
                      .phase = state.phase,
                      .lease = state.worker.lease});
    lease_ends_.emplace(until, call);
    if (is_on_worker && host_.is_shared() && state.worker.lease > host_.settings.worker_lease)
      reserve(active);
  }
}

/// A worker does not name a call that it is about to kill, so the session's lease still applies.
void DetachedCalls::shorten_leases(const SessionLeft& event) {
  left_sessions_.add(event, host_.now.steady,
                     host_.settings.worker_outage + 2 * host_.settings.worker_lease);
  decltype(lease_ends_) earlier;
  for (const auto& [time, call] : lease_ends_) {
    CallTrack* track = calls_.find(call);
    auto* detached = track ? std::get_if<DetachedCall>(&track->state) : nullptr;
    const ActiveJob* active = jobs_.find(call.job);
    if (detached == nullptr || active == nullptr) continue;
    const auto lacked = left_sessions_.lacked_since(call, active->state().steps[track->step]);
    if (!lacked || detached->until <= *lacked + host_.settings.worker_lease) continue;
    detached->until = *lacked + host_.settings.worker_lease;
    earlier.emplace(*detached->until, call);
  }
  lease_ends_.merge(earlier);
}

/// A call that started here would tie the job to this host. A worker that still waits asks again
/// well within this time.
void DetachedCalls::reserve(ActiveJob& active) {
  active.worker_use.reserved_until = host_.now.steady + host_.settings.worker_lease / 2;
  reservations_.emplace(active.worker_use.reserved_until, active.state().id);
}

void DetachedCalls::end_reservation(ActiveJob& active) {
  active.worker_use.reserved_until = {};
  active.worker_use.is_wanted = false;
  jobs_.touch(active);
}

void DetachedCalls::release_wanted(const JobsWanted& event) {
  for (const JobId id : event.jobs) {
    ActiveJob* active = jobs_.find(id);
    if (active == nullptr || active->leaving || !calls_.has_detached(id)) continue;
    reserve(*active);
    active->worker_use.is_wanted = true;
    jobs_.withdraw_steps(*active);
  }
}

/// A wanted job's worker is alive, so the next holder waits for each call's whole lease again. If
/// the job were due at once, a claim would mostly come before the worker.
///
/// A stopping host records the rest of the leases as the head's `wait` (U26). That cannot become
/// stale: the next holder rewrites the head before it adopts a call, and a burial clears the wait.
void DetachedCalls::pass_on(const ActiveJob& active, JobHead& head) {
  const JobId id = active.state().id;
  const std::optional<SteadyPoint> lease_end = calls_.last_lease_end(id);
  calls_.erase_if(id, [](const CallTable::Call& call) { return call.track.detached(); });
  if (active.worker_use.is_wanted) {
    head.due = host_.now.wall + host_.settings.worker_lease / 4;
  } else if (lease_end) {
    head.due = host_.now.wall;
    head.wait = std::max(*lease_end - host_.now.steady, Duration(1));
  } else {
    return;
  }
  assert_that(!calls_.has_alive(id), id, "a host releases no job of which it runs a call");
  head.target = 0;
}

std::optional<SteadyPoint> DetachedCalls::wake_at() const {
  std::optional<SteadyPoint> earliest;
  if (!lease_ends_.empty()) earliest = lease_ends_.begin()->first;
  if (reservations_.empty()) return earliest;
  return std::min(reservations_.begin()->first, earliest.value_or(SteadyPoint::max()));
}

std::optional<CallReported> DetachedCalls::next_lost() {
  while (!lease_ends_.empty() && lease_ends_.begin()->first <= host_.now.steady) {
    const CallId call = lease_ends_.extract(lease_ends_.begin()).mapped();
    const CallTrack* track = calls_.find(call);
    const DetachedCall* detached = track ? track->detached() : nullptr;
    // A call that was detached again has a later timer.
    if (detached == nullptr || !detached->until || *detached->until > host_.now.steady) continue;
    return lost_call(call, detached->is_of_host ? "the host ended while the call was under way"
                                                : "the host ended while a worker had the call");
  }
  return std::nullopt;
}

void DetachedCalls::end_due_reservations() {
  while (!reservations_.empty() && reservations_.begin()->first <= host_.now.steady) {
    const auto ended = reservations_.extract(reservations_.begin());
    ActiveJob* active = jobs_.find(ended.mapped());
    if (active != nullptr && !active->leaving && active->worker_use.reserved_until == ended.key())
      end_reservation(*active);
  }
}

}  // namespace stepd::engine
