#include <memory>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/job_traces.hpp"

/// Workers and operators tell of calls that have outlived their host, which this one adopts (U12).
namespace stepd::engine {

void Engine::State::on(CallsKept& event) { detached_calls.keep(event); }

void Engine::State::on(SessionLeft& event) { detached_calls.shorten_leases(event); }

void Engine::State::on(JobsWanted& event) { detached_calls.release_wanted(event); }

void Engine::State::on(CallsBuried& event) {
  for (const CallId& call : event.calls) {
    const CallTrack* track = calls.find(call);
    if (track == nullptr || track->detached() == nullptr) continue;
    CallReported lost = lost_call(call, "an operator has buried the call's worker");
    on(lost);
  }
}

void Engine::State::on(CallNamed& event) {
  ActiveJob* active = jobs.find(event.call.job);
  if (active != nullptr ? active->leaving : event.may_load) return defer(event.call.job, event);
  adopt(active, event, false);
}

/// Nothing is recorded, so the lease on record must cover the session's: a later host relies on
/// that.
void Engine::State::adopt(ActiveJob* active, const CallNamed& named, bool is_held_elsewhere) {
  CallTrack* track = active == nullptr || host.ending ? nullptr : calls.find(named.call);
  const auto matches = [&](const StepState& step) {
    return is_in_call(step) && step.module == named.pool &&
           step.worker.session_token == named.session_token &&
           step.worker.lease >= host.settings.worker_lease;
  };
  if (track != nullptr && track->detached() != nullptr &&
      matches(active->state().steps[track->step])) {
    const JobState& job = active->state();
    const StepState& step = job.steps[track->step];
    assert_that(step.last_call == named.call.number, job.id, "only the call under way is adopted");
    auto request = std::make_unique<CallRequest>(request_of(job, track->step, host.fencing_token));
    request->is_adopted = true;
    if (step.worker.lease > host.settings.worker_lease) request->worker_lease = step.worker.lease;
    if (const auto trace = trace_of(job, host)) request->trace = trace->call(named.call.number);
    track->state = AttachedCall{};
    track->tenant = active->tenant;
    track->worker_slot =
        workers.slot_of_adopted(*request, active->tenant->worker_calls, step.worker.is_suspect);
    workers.take(track->worker_slot, *request);
    if (tenants.quotas()) quotas.update(*active->tenant);
    jobs.touch(*active);
    output.effects.push_back({.action = StartCall{std::move(request)}});
    const auto* stopping = std::get_if<Stopping>(&step.condition);
    // A host that began to stop in the middle of an adoption could not keep the call (U12).
    const bool outlasts_stop = stopping != nullptr && stopping->cause == StopCause::shutdown &&
                               step.worker.lease > host.settings.worker_lease;
    if (stopping != nullptr && !stopping->is_withheld && !outlasts_stop) {
      output.effects.push_back({.action = StopCall{named.call, stopping->cause}});
    }
  }
  const Holder holder = is_held_elsewhere ? Holder::other_host : Holder::no_other_host;
  output.effects.push_back({.action = AnswerAdoption{named.reply, holder}});
}

}  // namespace stepd::engine
