#include <algorithm>
#include <memory>
#include <utility>

#include "host/core/engine/engine_state.hpp"

/// Calls that outlive their host: how one host leaves them, and how the next waits for them (N6,
/// U6), adopts them (U12) or passes their job to the host that their worker has reached (U17).
namespace stepd::engine {
namespace {

CallReported lost_call(const CallId& call, const char* message) {
  return {call, {.kind = OutcomeKind::lost, .error = {"lost", message, {}}}};
}

}  // namespace

void Engine::State::on(CallsKept& event) {
  for (const CallId& call : event.calls) {
    CallTrack* track = calls.find(call);
    if (auto* attached = track ? std::get_if<AttachedCall>(&track->state) : nullptr)
      attached->is_kept = true;
  }
}

void Engine::State::on(ShutdownAsked& event) {
  ending = true;
  for (auto& [id, active] : jobs) {
    if (active->leaving) continue;
    HostEnding end{.spares_requests = event.spares_requests};
    for (const CallTable::Call& call : calls.of(active->state().id)) {
      if (call.track.outlasts_host()) end.kept.insert(call.number);
    }
    take(*active, end);
    if (owes_last_call(*active) || calls.last_lease_end(active->state().id)) touch(*active);
  }
}

/// The report has the rest of the lease as `retry_after` if the worker is out of reach. Any other
/// worker may have had a pong until now, so its call's whole lease begins again.
void Engine::State::detach(const CallReported& report, CallTrack& track) {
  const Duration lease = std::max(settings.worker_lease, track.lease);
  const std::optional<Duration>& rest = report.outcome.retry_after;
  DetachedCall detached{.since = now.steady - (lease - rest.value_or(lease))};
  if (rest || !track.outlasts_host()) {
    detached.until = detached.since + lease;
    inherited_calls.emplace(*detached.until, report.call);
  }
  free_slot(track, true);
  track.worker_slot = {};
  track.state = detached;
  if (ActiveJob* active = ending ? find(report.call.job) : nullptr) touch(*active);
}

/// A host that has a store to itself knows that the last pong was sent before its own start. The
/// worker goes by the lease that it was told, which may be longer than this host's.
void Engine::State::inherit_calls(ActiveJob& active, const Due& passed_on) {
  const JobState& job = active.state();
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const CallId call{job.id, state.last_call};
    if (!is_in_call(state)) continue;
    active.was_set_aside({}, {});  // The wait on record is not that of a timer.
    if (calls.find(call) != nullptr) continue;
    const bool is_on_worker = is_pool_build(state.module);
    // The request of a host that has had this state folder has ended with its process (A8).
    const bool is_extended = is_shared() && state.worker.lease != Duration{} &&
                             state.worker.session_token != settings.place_token;
    if (!is_on_worker && !is_extended) continue;
    const SteadyPoint since = is_shared() ? now.steady : started_at.value_or(now.steady);
    const Duration lease =
        std::max(is_on_worker ? settings.worker_lease : Duration{}, state.worker.lease);
    Duration rest = lease;
    if (passed_on.span != Duration{}) {
      // However long the job was on disk, a worker gets a moment to bring its result (U16).
      const Duration on_disk = std::max(now.wall - passed_on.at - (now.steady - since), Duration{});
      const Duration least = std::min(passed_on.span, settings.worker_lease);
      rest = std::min(lease, std::max(passed_on.span - on_disk, least));
    }
    SteadyPoint until = since + rest;
    if (const auto lacked = left_sessions.lacked_since(call, state))
      until = std::min(until, *lacked + settings.worker_lease);
    calls.add(call, {.state = DetachedCall{until, since - (lease - rest), !is_on_worker},
                     .step = step,
                     .phase = state.phase,
                     .lease = state.worker.lease});
    inherited_calls.emplace(until, call);
    if (is_on_worker && is_shared() && state.worker.lease > settings.worker_lease) reserve(active);
  }
}

/// A worker does not name a call that it is about to kill, so the session's lease still applies.
void Engine::State::on(SessionLeft& event) {
  left_sessions.add(event, now.steady, settings.worker_outage + 2 * settings.worker_lease);
  decltype(inherited_calls) earlier;
  for (const auto& [time, call] : inherited_calls) {
    CallTrack* track = calls.find(call);
    auto* detached = track ? std::get_if<DetachedCall>(&track->state) : nullptr;
    const ActiveJob* active = find(call.job);
    if (detached == nullptr || active == nullptr) continue;
    const auto lacked = left_sessions.lacked_since(call, active->state().steps[track->step]);
    if (!lacked || detached->until <= *lacked + settings.worker_lease) continue;
    detached->until = *lacked + settings.worker_lease;
    earlier.emplace(*detached->until, call);
  }
  inherited_calls.merge(earlier);
}

void Engine::State::on(CallsBuried& event) {
  for (const CallId& call : event.calls) {
    const CallTrack* track = calls.find(call);
    if (track == nullptr || track->detached() == nullptr) continue;
    CallReported lost = lost_call(call, "an operator has buried the call's worker");
    on(lost);
  }
}

/// A call that started here would tie the job to this host. A worker that still waits asks again
/// well within this time.
void Engine::State::reserve(ActiveJob& active) {
  active.worker_use.reserved_until = now.steady + settings.worker_lease / 2;
  reservations.emplace(active.worker_use.reserved_until, active.state().id);
}

void Engine::State::end_reservation(ActiveJob& active) {
  active.worker_use.reserved_until = {};
  active.worker_use.is_wanted = false;
  touch(active);
}

void Engine::State::on(JobsWanted& event) {
  for (const JobId id : event.jobs) {
    ActiveJob* active = find(id);
    if (active == nullptr || active->leaving || !calls.has_detached(id)) continue;
    reserve(*active);
    active->worker_use.is_wanted = true;
    withdraw_steps(*active);
  }
}

/// A wanted job's worker is alive, so the next holder waits for each call's whole lease again. If
/// the job were due at once, a claim would mostly come before the worker.
///
/// A stopping host records the rest of the leases as the head's `wait` (U26). That cannot become
/// stale: the next holder rewrites the head before it adopts a call, and a burial clears the wait.
void Engine::State::pass_on(const ActiveJob& active, JobHead& head) {
  const JobId id = active.state().id;
  const std::optional<SteadyPoint> lease_end = calls.last_lease_end(id);
  calls.erase_if(id, [](const CallTable::Call& call) { return call.track.detached(); });
  if (active.worker_use.is_wanted) {
    head.due = now.wall + settings.worker_lease / 4;
  } else if (lease_end) {
    head.due = now.wall;
    head.wait = std::max(*lease_end - now.steady, Duration(1));
  } else {
    return;
  }
  assert_that(!has_call_alive(id), id, "a host releases no job of which it runs a call");
  head.target = 0;
}

void Engine::State::fire_adoption_timers() {
  while (!inherited_calls.empty() && inherited_calls.begin()->first <= now.steady) {
    const CallId call = inherited_calls.extract(inherited_calls.begin()).mapped();
    const CallTrack* track = calls.find(call);
    const DetachedCall* detached = track ? track->detached() : nullptr;
    // A call that was detached again has a later timer.
    if (detached == nullptr || !detached->until || *detached->until > now.steady) continue;
    CallReported lost =
        lost_call(call, detached->is_of_host ? "the host ended while the call was under way"
                                             : "the host ended while a worker had the call");
    on(lost);
  }
  while (!reservations.empty() && reservations.begin()->first <= now.steady) {
    const auto ended = reservations.extract(reservations.begin());
    ActiveJob* active = find(ended.mapped());
    if (active != nullptr && !active->leaving && active->worker_use.reserved_until == ended.key())
      end_reservation(*active);
  }
}

void Engine::State::on(CallNamed& event) {
  ActiveJob* active = find(event.call.job);
  if (active != nullptr ? active->leaving : event.may_load) return defer(event.call.job, event);
  adopt(active, event, false);
}

/// Nothing is recorded, so the lease on record must cover the session's: a later host relies on
/// that.
void Engine::State::adopt(ActiveJob* active, const CallNamed& named, bool is_held_elsewhere) {
  CallTrack* track = active == nullptr || ending ? nullptr : calls.find(named.call);
  const auto matches = [&](const StepState& step) {
    return is_in_call(step) && step.module == named.pool &&
           step.worker.session_token == named.session_token &&
           step.worker.lease >= settings.worker_lease;
  };
  if (track != nullptr && track->detached() != nullptr &&
      matches(active->state().steps[track->step])) {
    const JobState& job = active->state();
    const StepState& step = job.steps[track->step];
    assert_that(step.last_call == named.call.number, job.id, "only the call under way is adopted");
    auto request = std::make_unique<CallRequest>(request_of(job, track->step, fencing_token));
    request->is_adopted = true;
    if (step.worker.lease > settings.worker_lease) request->worker_lease = step.worker.lease;
    if (const auto trace = trace_of(job)) request->trace = trace->call(named.call.number);
    track->state = AttachedCall{};
    track->tenant = active->tenant;
    track->worker_slot =
        workers.slot_of_adopted(*request, active->tenant->worker_calls, step.worker.is_suspect);
    workers.take(track->worker_slot, *request);
    if (tenants.quotas()) update_at_quota(*active->tenant);
    touch(*active);
    effects.push_back({.action = StartCall{std::move(request)}});
    const auto* stopping = std::get_if<Stopping>(&step.condition);
    // A host that began to stop in the middle of an adoption could not keep the call (U12).
    const bool outlasts_stop = stopping != nullptr && stopping->cause == StopCause::shutdown &&
                               step.worker.lease > settings.worker_lease;
    if (stopping != nullptr && !stopping->is_withheld && !outlasts_stop) {
      effects.push_back({.action = StopCall{named.call, stopping->cause}});
    }
  }
  const Holder holder = is_held_elsewhere ? Holder::other_host : Holder::no_other_host;
  effects.push_back({.action = AnswerAdoption{named.reply, holder}});
}

OpenWorkerCalls Engine::open_worker_calls() const {
  const auto by_wall = [now = state_->now](SteadyPoint at) { return now.wall + (at - now.steady); };
  OpenWorkerCalls open;
  for (const auto& [job, calls] : state_->calls.by_job()) {
    for (const auto& [number, track] : calls) {
      if (!track.is_on_worker()) continue;
      std::optional<LeaseWait>& wait = open[{{job}, number}];
      if (const auto* detached = track.detached(); detached != nullptr && detached->until)
        wait = {by_wall(detached->since), by_wall(*detached->until), detached->is_of_host};
    }
  }
  return open;
}

}  // namespace stepd::engine
