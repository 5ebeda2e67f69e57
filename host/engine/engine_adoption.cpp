#include <algorithm>
#include <memory>
#include <utility>

#include "host/engine/engine_state.hpp"

/// Calls on workers that outlive their host: how one host leaves them, and how the next waits for
/// them (U6) or adopts them (U12).
namespace stepd::engine {

void Engine::State::on(CallsKept& event) {
  for (const CallId& call : event.calls) {
    if (CallTrack* track = calls.find(call)) track->is_kept = true;
  }
}

void Engine::State::on(ShutdownAsked& event) {
  ending = true;
  for (auto& [id, active] : jobs) {
    HostEnding end{.spares_requests = event.spares_requests};
    for (const CallTable::Call& call : calls.of(active->state().id)) {
      if (call.track.is_kept || call.track.is_detached) end.kept.insert(call.number);
    }
    take(*active, end);
  }
}

void Engine::State::detach(CallTrack& track) {
  free_slot(track, true);
  track.worker_slot = {};
  track.is_detached = true;
  track.over = false;
}

/// A host that has a store to itself knows that the last pong was sent before its own start. The
/// worker goes by the lease that it was told, which may be longer than this host's.
void Engine::State::inherit_worker_calls(const JobState& job) {
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const CallId call{job.id, state.last_call};
    if (!is_in_call(state) || !is_pool_build(state.module) || calls.find(call) != nullptr) continue;
    calls.add(call, {.step = step, .phase = state.phase, .is_detached = true});
    const SteadyPoint since = is_shared() ? now.steady : started_at.value_or(now.steady);
    inherited_calls.emplace(since + std::max(settings.worker_lease, state.worker.lease), call);
  }
}

void Engine::State::on(CallNamed& event) {
  ActiveJob* active = find(event.call.job);
  if (active == nullptr && event.may_load) return defer(event.call.job, event);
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
    effects.push_back({.action = StartCall{std::move(request)}});
    const auto* stopping = std::get_if<Stopping>(&step.condition);
    if (stopping != nullptr && !stopping->is_withheld) {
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
      if (track.is_on_worker()) open[{{job}, number}];
    }
  }
  for (const auto& [at, call] : state_->inherited_calls) {
    const CallTrack* track = state_->calls.find(call);
    if (track != nullptr && track->is_detached)
      open[call] = state_->now.wall + (at - state_->now.steady);
  }
  return open;
}

}  // namespace stepd::engine
