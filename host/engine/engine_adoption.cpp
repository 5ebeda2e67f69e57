#include <algorithm>
#include <memory>
#include <utility>

#include "host/engine/engine_state.hpp"

/// Calls that outlive their host: how one host leaves them, and how the next waits for them (N6,
/// U6), adopts them (U12) or passes their job to the host that their worker has reached (U17).
namespace stepd::engine {

void Engine::State::on(CallsKept& event) {
  for (const CallId& call : event.calls) {
    if (CallTrack* track = calls.find(call)) track->is_kept = true;
  }
}

void Engine::State::on(ShutdownAsked& event) {
  ending = true;
  for (auto& [id, active] : jobs) {
    if (active->leaving) continue;
    HostEnding end{.spares_requests = event.spares_requests};
    for (const CallTable::Call& call : calls.of(active->state().id)) {
      if (call.track.is_kept || call.track.is_detached) end.kept.insert(call.number);
    }
    take(*active, end);
    if (owes_last_call(*active)) touch(*active);
  }
}

/// The worker may have had a pong until now, so its call's whole lease begins again.
void Engine::State::detach(const CallId& call, CallTrack& track) {
  free_slot(track, true);
  track.worker_slot = {};
  track.is_detached = true;
  track.over = false;
  track.lost_at = now.steady + std::max(settings.worker_lease, track.lease);
  inherited_calls.emplace(track.lost_at, call);
}

/// A host that has a store to itself knows that the last pong was sent before its own start. The
/// worker goes by the lease that it was told, which may be longer than this host's.
void Engine::State::inherit_calls(ActiveJob& active) {
  const JobState& job = active.state();
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const CallId call{job.id, state.last_call};
    if (!is_in_call(state) || calls.find(call) != nullptr) continue;
    const bool is_on_worker = is_pool_build(state.module);
    // The request of a host that has had this state folder has ended with its process (A8).
    const bool is_extended = is_shared() && state.worker.lease != Duration{} &&
                             state.worker.session_token != settings.place_token;
    if (!is_on_worker && !is_extended) continue;
    const SteadyPoint since = is_shared() ? now.steady : started_at.value_or(now.steady);
    const SteadyPoint lost_at =
        since + std::max(is_on_worker ? settings.worker_lease : Duration{}, state.worker.lease);
    calls.add(call, {.step = step,
                     .phase = state.phase,
                     .is_detached = true,
                     .lease = state.worker.lease,
                     .lost_at = lost_at});
    inherited_calls.emplace(lost_at, call);
    if (is_on_worker && is_shared() && state.worker.lease > settings.worker_lease) reserve(active);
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

bool Engine::State::has_detached_call(JobId id) const {
  return std::ranges::any_of(calls.of(id), [](const CallTable::Call& call) {
    return call.track.is_detached && !call.track.over;
  });
}

void Engine::State::on(JobsWanted& event) {
  for (const JobId id : event.jobs) {
    ActiveJob* active = find(id);
    if (active == nullptr || active->leaving || !has_detached_call(id)) continue;
    reserve(*active);
    active->worker_use.is_wanted = true;
    withdraw_steps(*active);
  }
}

bool Engine::State::passes_with_call(const ActiveJob& active, StepIndex step) const {
  const JobState& job = active.state();
  const auto is_it = [&](const CallTable::Call& call) {
    return call.number == job.steps[step].last_call && call.track.is_detached && !call.track.over;
  };
  return active.worker_use.is_wanted && std::ranges::any_of(calls.of(job.id), is_it);
}

/// The next holder waits for each call's whole lease again. If the job were due at once, a claim
/// would mostly come before the worker.
void Engine::State::pass_on(const ActiveJob& active, JobHead& head) {
  const JobId id = active.state().id;
  calls.erase_if(
      id, [](const CallTable::Call& call) { return call.track.is_detached && !call.track.over; });
  assert_that(!has_call_alive(id), id, "a host releases no job of which it runs a call");
  head.due = now.wall + settings.worker_lease / 4;
  head.target = 0;
}

void Engine::State::fire_adoption_timers() {
  while (!inherited_calls.empty() && inherited_calls.begin()->first <= now.steady) {
    const CallId call = inherited_calls.extract(inherited_calls.begin()).mapped();
    const CallTrack* track = calls.find(call);
    if (track == nullptr || track->over || track->is_kept || !track->is_detached) continue;
    if (track->lost_at > now.steady) continue;  // It was detached again, and has a later timer.
    const ActiveJob* active = find(call.job);
    const bool was_on_host = active && !is_pool_build(active->state().steps[track->step].module);
    const char* message = was_on_host ? "the host ended while the call was under way"
                                      : "the host ended while a worker had the call";
    CallReported lost{call, {.kind = OutcomeKind::lost, .error = {"lost", message, {}}}};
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
  if (track != nullptr && track->is_detached && !track->over &&
      matches(active->state().steps[track->step])) {
    const JobState& job = active->state();
    const StepState& step = job.steps[track->step];
    assert_that(step.last_call == named.call.number, job.id, "only the call under way is adopted");
    auto request = std::make_unique<CallRequest>(request_of(job, track->step, fencing_token));
    request->is_adopted = true;
    if (step.worker.lease > settings.worker_lease) request->worker_lease = step.worker.lease;
    if (const auto trace = trace_of(job)) request->trace = trace->call(named.call.number);
    track->is_detached = false;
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
  const BlobStatus status = is_held_elsewhere ? BlobStatus::fenced : BlobStatus::stored;
  effects.push_back({.action = AnswerBlob{named.call, named.reply, status}});
}

OpenWorkerCalls Engine::open_worker_calls() const {
  OpenWorkerCalls open;
  for (const auto& [job, calls] : state_->calls.by_job()) {
    for (const auto& [number, track] : calls) {
      if (!track.is_on_worker()) continue;
      std::optional<TimePoint>& lost_at = open[{{job}, number}];
      if (track.is_detached && !track.is_kept)
        lost_at = state_->now.wall + (track.lost_at - state_->now.steady);
    }
  }
  return open;
}

}  // namespace stepd::engine
