#include "host/core/engine/engine.hpp"

#include <algorithm>
#include <iterator>

#include "host/core/engine/engine_state.hpp"

namespace stepd::engine {
namespace {

/// The commit that was to record the start of this early turn has failed (H16).
/// The job's next call gets the same number, so this turn's answer must never reach the job. A turn
/// that still runs keeps its slot, and the job starts no call until it has ended.
void disown_turn(JobId id, CallTable::Call& turn, JobLoads& loads) {
  if (!turn.track.is_over()) {
    turn.track.start = CallStart::unrecorded;
    turn.track.in_doubt = false;
  } else {
    loads.erase_deferred_if(id, [&turn](const Event& event) {
      const auto* report = std::get_if<CallReported>(&event);
      return report != nullptr && report->call.number == turn.number;
    });
  }
}

/// An operator may have changed the state, so that this answer of a method would be a conflict in
/// every commit. A new turn reads the state again (I16).
void drop_state_write(Outcome& outcome) {
  if (!outcome.flow || !outcome.flow->request_end || !outcome.flow->request_end->state) return;
  outcome = {.kind = OutcomeKind::not_started,
             .error = {"not_stored", "the new state was not stored, so the turn is repeated"}};
}

/// The body may end differently once it has been loaded again.
void drop_tallies_above(const JobState& lost, const JobTable& jobs) {
  const std::optional<ParentLink>& link = lost.definition->parent;
  if (ActiveJob* parent = link ? jobs.find(link->job) : nullptr) parent->tallies = {};
}

}  // namespace

Engine::State::State(EngineSettings given, std::shared_ptr<const Catalogue> types)
    : host{.settings = std::move(given), .catalogue = std::move(types)} {
  workers.set_catalogue(*host.catalogue);
  tenants.set_quotas(std::exchange(host.settings.quotas, {}));
  messages.subscribe_plugins();
  for (const Suspect& each : host.settings.suspects) loads.load(each.job);
}

template <typename Condition>
void Engine::State::drop(JobId id, const Condition& condition) {
  for (const CallTable::Call& call : calls.of(id)) {
    if (condition(call) && !call.track.is_over()) free_slot({id, call.number}, call.track, true);
  }
  calls.erase_if(id, condition);
}

void Engine::State::batch_settled(const BatchOutcome& outcome) {
  if (outcome.woke) window.note_store_grew();  // also of no batch: a bundle of letters was opened
  if (outcome.woke && host.is_shared()) {
    workers.doubt_backlogs();
    quotas.doubt_backlog();
  }
  if (outcome.admit_at) admission_timer.note(*outcome.admit_at, host.now);
  const auto open = std::ranges::find(batches, outcome.batch, &OpenBatch::id);
  if (open == batches.end()) return;
  assert_that(open == batches.begin(), {}, "batches are committed in the order of their turns");
  OpenBatch closed = std::move(*open);
  batches.erase(open);
  window.release_bodies(closed.near_bodies);
  const std::set<JobId> failed(outcome.not_committed.begin(), outcome.not_committed.end());
  admissions.settle(outcome);
  for (const JobId id : failed) lose(id, closed.id);
  if (outcome.refused) {
    quarantine.note_refused(*outcome.refused);
    lose(*outcome.refused, closed.id);
    loads.load(*outcome.refused);
  }
  for (const CallId& call : closed.reported) {
    if (!failed.contains(call.job) && outcome.refused != call.job) calls.erase(call);
  }
  for (const JobId id : closed.jobs) {
    ActiveJob* active = jobs.find(id);
    if (!active || active->batches_open == 0) continue;
    --active->batches_open;
    if (quarantine.has_refusals() && outcome.refused != id && !failed.contains(id))
      quarantine.note_stored(id);
    if (active->batches_open != 0) continue;
    // The job has no record on its way now, so what was asked twice is recorded once.
    for (const VerbRequested& event : std::exchange(active->repeated, {})) {
      output.answer(event.reply, Accepted{});
    }
    if (std::exchange(active->says_more_later, false)) jobs.touch(*active);
    if (active->leaving) forget(id);
  }
}

void Engine::State::forget(JobId id) {
  ActiveJob* active = jobs.find(id);
  if (!active) return;
  jobs.remove(*active);
  if (loads.has_deferred(id)) loads.load(id);
}

/// What failed may have been a change without a row: the next one, which begins a call, may then be
/// on disk all the same.
void Engine::State::settle_doubts(JobId id, std::uint64_t calls_on_record) {
  const auto lacks_record = [&](const CallTable::Call& call) {
    return call.track.in_doubt && call.number > calls_on_record;
  };
  for (CallTable::Call& call : calls.of(id)) {
    if (call.track.start != CallStart::after_commit && lacks_record(call))
      disown_turn(id, call, loads);
  }
  drop(id, lacks_record);
  for (CallTable::Call& call : calls.of(id)) call.track.in_doubt = false;
}

void Engine::State::lose(JobId id, BatchId failed_batch) {
  ActiveJob* active = jobs.find(id);
  if (!active) return;
  const bool never_existed = active->first_batch == failed_batch && active->first_batch != 0;
  std::vector<VerbRequested> repeated = std::move(active->repeated);
  std::ranges::move(active->after_flow_call, std::back_inserter(repeated));
  drop_tallies_above(active->state(), jobs);
  jobs.remove(*active);
  if (never_existed) drop(id, [](const CallTable::Call&) { return true; });
  for (auto& [number, track] : calls.of(id)) {
    track.in_doubt = track.in_doubt || track.started_in >= failed_batch;
    if (!track.reported) continue;
    drop_state_write(track.reported->outcome);
    loads.defer(id, std::move(*track.reported));
    track.reported.reset();
  }
  for (VerbRequested& event : repeated) loads.defer(id, std::move(event));
  if (!never_existed || loads.has_deferred(id)) loads.load(id);
}

Engine::Engine(EngineSettings settings, std::shared_ptr<const Catalogue> catalogue)
    : state_(std::make_unique<State>(std::move(settings), std::move(catalogue))) {}

Engine::~Engine() = default;

Turn Engine::turn(std::span<Event> events, Now now) {
  State& state = *state_;
  JobTable& jobs = state.jobs;
  TurnOutput& output = state.output;
  state.host.now = now;
  if (!state.host.started_at) state.host.started_at = now.steady;
  const bool clock_leapt = state.heed_clock();
  for (Event& event : events) {
    std::visit([&state](auto& alternative) { state.on(alternative); }, event);
  }
  state.fire_timers(clock_leapt);
  state.fire_feature_timers();
  for (std::size_t next = 0; next < jobs.touched().size(); ++next) {
    ActiveJob* active = jobs.find(jobs.touched()[next]);
    if (active == nullptr) continue;
    const bool is_in_tree = active->tallies || !active->ancestors.empty();
    is_in_tree ? state.follow_up_in_tree(*active, next) : state.follow_up(*active);
  }
  state.start_calls();
  state.cores.plan_look(!state.host.ending && state.lanes.waiting_for_cores() != 0, now.steady);
  if (state.stalled.update(now.steady)) state.window.note_store_grew();
  output.changes.reserve(jobs.touched().size());
  output.effects.reserve(output.effects.size() + jobs.touched().size());
  for (const JobId id : jobs.take_touched()) {
    ActiveJob* active = jobs.find(id);
    if (active == nullptr) continue;
    state.record(*active);
    jobs.weigh(*active);
    if (active->leaving && !active->ancestors.empty()) state.release_parent_of(*active);
    if (state.window.lacks_bytes()) jobs.relieve_window(*active);
  }
  for (const JobId id : std::exchange(state.to_forget, {})) state.forget(id);
  state.window.end_turn();
  state.tenants.end_turn();
  if (auto due = state.admission_timer.fire(now); due && !state.host.ending)
    output.postings.emplace_back(*std::move(due));
  state.ask_store();

  Turn turn{.submits = std::exchange(output.submits, {}),
            .changes = std::exchange(output.changes, {}),
            .postings = std::exchange(output.postings, {}),
            .effects = std::exchange(output.effects, {}),
            .requests = std::exchange(output.requests, {})};
  const bool records = !turn.submits.empty() || !turn.changes.empty() || !turn.postings.empty();
  if (!records && turn.effects.empty()) return turn;
  turn.batch = output.batch++;
  state.batches.push_back({turn.batch, std::exchange(state.jobs_in_batch, {}),
                           std::exchange(state.reported_now, {}),
                           std::exchange(state.near_bodies_now, 0)});
  return turn;
}

void Engine::settled(const BatchOutcome& outcome) { state_->batch_settled(outcome); }

std::optional<SteadyPoint> Engine::wake_at() const {
  std::optional<SteadyPoint> earliest = state_->jobs.timers().earliest();
  const auto consider = [&earliest](std::optional<SteadyPoint> at) {
    if (at && (!earliest || at < earliest)) earliest = at;
  };
  consider(state_->window.wake_at());
  consider(state_->stalled.wake_at());
  consider(state_->cores.wake_at());
  consider(state_->admission_timer.wake_at());
  consider(state_->messages.wake_at());
  consider(state_->worker_steps.wake_at());
  consider(state_->builds.absent_workers().due());
  consider(state_->detached_calls.wake_at());
  // What the end of a batch brought about goes out with the next turn.
  const TurnOutput& output = state_->output;
  const bool has_more =
      !state_->jobs.touched().empty() || !output.requests.empty() || !output.postings.empty();
  if (has_more || !output.effects.empty()) earliest = state_->host.now.steady;
  return earliest;
}

std::optional<std::vector<CallId>> Engine::calls_to_observe() const {
  const auto due = state_->cores.wake_at();
  if (!due || *due > state_->host.now.steady) return std::nullopt;
  return state_->cores.calls_to_observe();
}

void Engine::keep_events_for(Duration period) { state_->host.settings.events_kept = period; }

bool Engine::idle() const {
  return load().calls == 0 && state_->batches.empty() && state_->jobs.touched().empty();
}

Engine::Load Engine::load() const {
  return {state_->jobs.all().size(), state_->lanes.taken() + state_->workers.running()};
}

}  // namespace stepd::engine
