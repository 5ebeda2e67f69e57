#include "host/core/engine/engine.hpp"

#include <algorithm>
#include <iterator>

#include "host/core/engine/engine_state.hpp"

namespace stepd::engine {

Engine::State::State(EngineSettings given, std::shared_ptr<const Catalogue> types)
    : settings(std::move(given)),
      catalogue(std::move(types)),
      ids(settings.highest_id, settings.host_number),
      lanes({settings.calls_max, settings.quick_calls_max, settings.quick_below,
             settings.spare_slots}),
      checks(settings.calls_max) {
  for (const auto& [name, type] : catalogue->types) offer_type(name);
  workers.set_catalogue(*catalogue);
  tenants.set_quotas(std::exchange(settings.quotas, {}));
  foreign_targets = targets_elsewhere(*catalogue);
  for (const Subscription& each : settings.subscriptions) subscribers.put(each);
  subscribe_plugins();
  for (const StoredDefinition& each : settings.queues_and_limits) semaphores.put(each, {});
  for (const Suspect& each : settings.suspects) load(each.job);
}

void Engine::State::free_slot(const CallTrack& track, bool has_answered) {
  if (track.worker_slot.type != nullptr) workers.give_back(track.worker_slot);
  if (!track.is_on_worker())
    lanes.give_back(track.tenant->lane_share(track.is_own), track.quick, track.plugin);
  if (track.adds_slot) lanes.remove_slot();
  if (!track.detached() && tenants.quotas()) update_at_quota(*track.tenant);
  if (!track.asks.empty()) checks.over(track.asks, has_answered);
}

void Engine::State::batch_settled(const BatchOutcome& outcome) {
  if (outcome.woke) window.note_store_grew();  // also of no batch: a bundle of letters was opened
  if (outcome.woke && is_shared()) {
    workers.doubt_backlogs();
    quota_backlog.is_in_doubt = true;
  }
  if (outcome.admit_at) note_admission(*outcome.admit_at);
  const auto open = std::ranges::find(batches, outcome.batch, &OpenBatch::id);
  if (open == batches.end()) return;
  assert_that(open == batches.begin(), {}, "batches are committed in the order of their turns");
  OpenBatch closed = std::move(*open);
  batches.erase(open);
  window.release_bodies(closed.near_bodies);
  const std::set<JobId> failed(outcome.not_committed.begin(), outcome.not_committed.end());
  free_queues.settle(outcome, now.steady);
  for (const JobId id : failed) lose(id, closed.id);
  if (outcome.refused) {
    refused_records.insert(*outcome.refused);
    ++refusals[*outcome.refused];
    lose(*outcome.refused, closed.id);
    load(*outcome.refused);
  }
  for (const CallId& call : closed.reported) {
    if (!failed.contains(call.job) && outcome.refused != call.job) calls.erase(call);
  }
  for (const JobId id : closed.jobs) {
    ActiveJob* active = find(id);
    if (!active || active->batches_open == 0) continue;
    --active->batches_open;
    if (!refusals.empty() && outcome.refused != id && !failed.contains(id)) refusals.erase(id);
    if (active->batches_open != 0) continue;
    answer_repeated(*active);
    if (std::exchange(active->says_more_later, false)) touch(*active);
    if (active->leaving) forget(id);
  }
}

void Engine::State::forget(JobId id) {
  ActiveJob* active = find(id);
  if (!active) return;
  remove_job(*active);
  if (deferred.contains(id)) load(id);
}

/// What failed may have been a change without a row: the next one, which begins a call, may then be
/// on disk all the same.
void Engine::State::settle_doubts(JobId id, std::uint64_t calls_on_record) {
  const auto lacks_record = [&](const CallTable::Call& call) {
    return call.track.in_doubt && call.number > calls_on_record;
  };
  for (CallTable::Call& call : calls.of(id)) {
    if (call.track.start != CallStart::after_commit && lacks_record(call)) disown_turn(id, call);
  }
  drop(id, lacks_record);
  for (CallTable::Call& call : calls.of(id)) call.track.in_doubt = false;
}

void Engine::State::lose(JobId id, BatchId failed_batch) {
  ActiveJob* active = find(id);
  if (!active) return;
  const bool never_existed = active->first_batch == failed_batch && active->first_batch != 0;
  std::vector<VerbRequested> repeated = std::move(active->repeated);
  std::ranges::move(active->after_flow_call, std::back_inserter(repeated));
  drop_tallies_above(active->state());
  remove_job(*active);
  if (never_existed) drop(id, [](const CallTable::Call&) { return true; });
  for (auto& [number, track] : calls.of(id)) {
    track.in_doubt = track.in_doubt || track.started_in >= failed_batch;
    if (!track.reported) continue;
    deferred[id].push_back(std::move(*track.reported));
    track.reported.reset();
  }
  for (VerbRequested& event : repeated) deferred[id].push_back(std::move(event));
  if (!never_existed || deferred.contains(id)) load(id);
}

Engine::Engine(EngineSettings settings, std::shared_ptr<const Catalogue> catalogue)
    : state_(std::make_unique<State>(std::move(settings), std::move(catalogue))) {}

Engine::~Engine() = default;

Turn Engine::turn(std::span<Event> events, Now now) {
  State& state = *state_;
  state.now = now;
  if (!state.started_at) state.started_at = now.steady;
  const bool clock_leapt = state.heed_clock();
  for (Event& event : events) {
    std::visit([&state](auto& alternative) { state.on(alternative); }, event);
  }
  state.fire_timers(clock_leapt);
  state.fire_adoption_timers();
  state.fire_worker_timers();
  if (state.resubscribe_at && *state.resubscribe_at <= now.steady) state.subscribe_plugins();
  for (std::size_t next = 0; next < state.touched.size(); ++next) {
    ActiveJob* active = state.find(state.touched[next]);
    if (active == nullptr) continue;
    const bool is_in_tree = active->tallies || !active->ancestors.empty();
    is_in_tree ? state.follow_up_in_tree(*active, next) : state.follow_up(*active);
  }
  state.start_calls();
  if (state.stalled.update(now.steady)) state.window.note_store_grew();
  state.changes.reserve(state.touched.size());
  state.effects.reserve(state.effects.size() + state.touched.size());
  for (const JobId id : std::exchange(state.touched, {})) {
    ActiveJob* active = state.find(id);
    if (active == nullptr) continue;
    state.record(*active);
    state.weigh(*active);
    if (active->leaving && !active->ancestors.empty()) state.release_parent_of(*active);
    if (state.window.lacks_bytes()) state.relieve_window(*active);
  }
  for (const JobId id : std::exchange(state.to_forget, {})) state.forget(id);
  state.window.end_turn();
  state.arrivals.clear();
  state.ask_for_admissions();
  state.ask_store();

  Turn turn{.submits = std::exchange(state.submits, {}),
            .changes = std::exchange(state.changes, {}),
            .postings = std::exchange(state.postings, {}),
            .effects = std::exchange(state.effects, {}),
            .requests = std::exchange(state.requests, {})};
  const bool records = !turn.submits.empty() || !turn.changes.empty() || !turn.postings.empty();
  if (!records && turn.effects.empty()) return turn;
  turn.batch = state.batch++;
  state.batches.push_back({turn.batch, std::exchange(state.jobs_in_batch, {}),
                           std::exchange(state.reported_now, {}),
                           std::exchange(state.near_bodies_now, 0)});
  return turn;
}

void Engine::settled(const BatchOutcome& outcome) { state_->batch_settled(outcome); }

std::optional<SteadyPoint> Engine::wake_at() const {
  std::optional<SteadyPoint> earliest = state_->timers.earliest();
  const auto consider = [&earliest](std::optional<SteadyPoint> at) {
    if (at && (!earliest || at < earliest)) earliest = at;
  };
  consider(state_->window.wake_at());
  consider(state_->stalled.wake_at());
  if (state_->admit_at) consider(state_->admit_look_at);
  consider(state_->resubscribe_at);
  consider(state_->lines_check_at);
  consider(state_->absent_workers.due());
  if (!state_->inherited_calls.empty()) consider(state_->inherited_calls.begin()->first);
  if (!state_->reservations.empty()) consider(state_->reservations.begin()->first);
  // What the end of a batch brought about goes out with the next turn.
  const bool has_more =
      !state_->touched.empty() || !state_->requests.empty() || !state_->postings.empty();
  if (has_more || !state_->effects.empty()) earliest = state_->now.steady;
  return earliest;
}

void Engine::keep_events_for(Duration period) { state_->settings.events_kept = period; }

bool Engine::idle() const {
  return load().calls == 0 && state_->batches.empty() && state_->touched.empty();
}

Engine::Load Engine::load() const {
  return {state_->jobs.size(), state_->lanes.taken() + state_->workers.running()};
}

std::map<std::string, Engine::StepsNow, std::less<>> Engine::steps_now() const {
  std::map<std::string, StepsNow, std::less<>> by_type;
  for (const auto& [id, active] : state_->jobs) {
    const JobState& job = active->state();
    for (const StepIndex step : job.progress.active) {
      const StepCondition& condition = job.steps[step].condition;
      const bool ready = std::holds_alternative<Ready>(condition);
      const bool in_call =
          std::holds_alternative<Running>(condition) || std::holds_alternative<Stopping>(condition);
      if (!ready && !in_call) continue;
      StepsNow& steps = by_type[job.definition->steps[step].type];
      ++(ready ? steps.ready : steps.in_calls);
      if (ready && active->tenant->is_at_quota()) ++steps.over_quota;
    }
  }
  return by_type;
}

}  // namespace stepd::engine
