#include <algorithm>
#include <memory>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/function_instance.hpp"

/// A body and its parent share commits (B9). The body's first call is recorded with its creation,
/// and the parent's next call with the body's end. The engine decides both ahead of the store, and
/// states in the change what it has assumed. If that is wrong, the change is a conflict: its call
/// does not start, and the job is loaded again (D1).
namespace stepd::engine {
namespace {

/// These bound a job's tallies. No more steps than this can have a body in memory (B5).
constexpr std::size_t tallied_steps_max = 16;
constexpr std::size_t tallied_value_bytes_max = 1024;

/// Otherwise the body waits for the commit, and learns from the store what it has to obey.
bool is_unhindered(const ActiveJob& parent, const NewJob& body, const JobDefinition& definition) {
  const JobState& job = parent.state();
  const bool is_out_of_time = definition.deadline && *definition.deadline <= Duration(1);
  const auto hinders = [](const Ancestor& above) { return above.marks.has_any(); };
  return !job.backward && !job.deadline_passed && !is_out_of_time &&
         std::ranges::none_of(body.ancestors, hinders) &&
         std::ranges::count(parent.draft().discarded, body.parent) == 0;
}

void expect_row(BodyTally& tally, const NewJob& body) {
  if (!body.parent || tally.counts.spawned != tally.counts.settled + 1) return;
  tally.only_open = ChildLine{.step = body.parent->step,
                              .key = body.parent->key,
                              .job = body.id,
                              .number = tally.counts.spawned,
                              .operation = body.operation ? *body.operation : ""};
}

void tally_outcome(BodyTally& tally, JobId body, const ChildOutcome& outcome) {
  ++tally.counts.settled;
  if (outcome.word != JobWord::succeeded) ++tally.counts.unsuccessful;
  std::optional<ChildLine> row = std::exchange(tally.only_open, std::nullopt);
  if (!row || row->job != body || tally.records.checkpoint.empty() ||
      outcome.word != JobWord::succeeded || !outcome.error.code.empty() ||
      outcome.output.view().size() > tallied_value_bytes_max) {
    return;
  }
  std::vector<ChildLine>& rows = tally.records.children;
  if (rows.size() == StepRecords::children_max) rows.erase(rows.begin());
  row->outcome = outcome;
  rows.push_back(*std::move(row));
  tally.are_records_complete = true;
}

}  // namespace

/// The journal has the exact counts whenever all children have settled, so a tally begins there.
void Engine::State::tally_spawns(ActiveJob& parent, StepIndex step, std::size_t count) {
  if (!has_bodies(parent.state(), step)) return;
  const StepState& state = parent.state().steps[step];
  BodyTallies& tallies = parent.tallies.ensure();
  BodyTally* tally = tallies.find(step);
  if (tally == nullptr && tallies.steps.size() == tallied_steps_max) return;
  if (!state.children.open) {
    if (tally == nullptr) tally = &tallies.steps.emplace_back();
    tally->counts = {.step = step,
                     .spawned = state.children.settled,
                     .settled = state.children.settled,
                     .unsuccessful = state.children.unsuccessful};
  }
  if (tally == nullptr) return;
  tally->counts.spawned += static_cast<std::uint32_t>(count);
  tally->only_open.reset();
  tally->are_records_complete = false;
  tally->call = state.last_call;
  tally->records.checkpoint.clear();
  for (const StepBlob& blob : parent.draft().blobs) {
    if (blob.kind == StepBlob::Kind::checkpoint && blob.step == step &&
        blob.phase == Phase::execute) {
      tally->records.checkpoint = blob.bytes.size() <= tallied_value_bytes_max ? blob.bytes : "";
    }
  }
}

/// A new body joins `touched` behind its parent, so the store has made it before its first change.
/// A settled body is recorded at once, so the store has counted it before its parent's change.
void Engine::State::follow_up_in_tree(ActiveJob& active, std::size_t place) {
  if (active.tallies) apply_tallies(active);
  follow_up(active);
  if (active.tallies) admit_claimed_bodies(active);
  const JobState& job = active.state();
  const std::optional<ParentLink>& link = job.definition->parent;
  if (!link || !job.settled || active.leaving || active.admitted_in == batch) return;
  ActiveJob* parent = find(link->job);
  BodyTally* tally =
      parent != nullptr && parent->tallies ? parent->tallies->find(link->step) : nullptr;
  if (tally == nullptr || active.draft().entries.empty() ||
      std::ranges::count(parent->near_bodies, job.id) == 0) {
    return;
  }
  touched[place] = JobId{};
  record(active);
  weigh(active);
  assert_that(!changes.empty() && changes.back().job == job.id, job.id,
              "a body is recorded before its parent counts it");
  const ForParent& said = *changes.back().for_parent;
  if (!said.outcome || said.requests_until) return;
  tally_outcome(*tally, job.id, *said.outcome);
  const bool may_have_had_its_turn = parent->touched;
  const bool has_changed = apply_tallies(*parent);
  // Only a change that counts all bodies of this step makes the store confirm its records.
  if (parent->state().steps[link->step].children.open) tally->are_records_complete = false;
  if (!has_changed) return;
  std::erase(parent->near_bodies, job.id);
  if (may_have_had_its_turn) follow_up(*parent);
}

bool Engine::State::apply_tallies(ActiveJob& parent) {
  const JobState& job = parent.state();
  if (parent.leaving || held.contains(job.id)) return false;
  bool has_changed = false;
  for (BodyTally& tally : parent.tallies->steps) {
    const ChildrenState& known = job.steps[tally.counts.step].children;
    const bool is_outdated =
        tally.counts.settled < known.settled || tally.counts.unsuccessful < known.unsuccessful;
    if (is_outdated || known.requests_due) continue;
    tally.counts.as_of_row = job.rows;
    if (!std::holds_alternative<Entries>(take(parent, ChildrenCame{tally.counts}))) continue;
    parent.tallies->assumed.push_back(tally.counts);
    has_changed = true;
  }
  return has_changed;
}

/// After a failed assertion, a body must be on disk before it is decided, to be quarantined (D8).
void Engine::State::admit_claimed_bodies(ActiveJob& parent) {
  for (ClaimedBody& claimed : std::exchange(parent.tallies->claimed, {})) {
    NewJob& made = parent.draft().children.at(claimed.child);
    const StepIndex step = made.ancestors.front().step;
    const BodyTally* counted = parent.tallies->find(step);
    made.ancestors.front().marks = marks_of(parent.state(), step);
    made.ancestors.front().marks.has_one_open =
        counted != nullptr && counted->counts.spawned == counted->counts.settled + 1;
    std::ranges::copy(parent.ancestors, made.ancestors.begin() + 1);
    if (!settings.suspects.empty() || !is_unhindered(parent, made, *claimed.definition)) continue;
    const JobSize size(*claimed.definition, made.definition.size());
    JobState job = fresh(made.id, std::move(claimed.definition));
    begin_row(job, 1, made.at);
    engine::apply(job, Entry(Submitted{}));
    ActiveJob& body = add_job(std::move(job), size);
    body.head_on_record = made.head;
    body.admitted_in = batch;
    const JobDefinition& definition = *body.state().definition;
    body.may_linger = function_instance_of(definition) != nullptr && !parent.was_idle &&
                      definition.steps.size() == 1 && is_event_wait(definition.steps.front());
    set_ancestors(body, std::exchange(made.ancestors, {}));
    touch(body);
    made.is_in_memory = true;
    window.release_bodies(1);
    --near_bodies_now;
    if (BodyTally* tally = parent.tallies->find(step)) expect_row(*tally, made);
  }
}

void Engine::State::state_assumptions(ActiveJob& active, Change& change) {
  if (active.tallies && !active.tallies->assumed.empty()) {
    change.assumed.ensure().children = std::exchange(active.tallies->assumed, {});
  }
  if (active.admitted_in == 0 || active.state().calls == 0) return;
  active.admitted_in = 0;
  change.assumed.ensure().wanted_as = active.state().definition->parent;
  change.assumed->unmarked = active.ancestors;
}

/// The step's next call is about to start.
std::shared_ptr<const StepRecords> Engine::State::tallied_records(ActiveJob& active,
                                                                  StepIndex step) {
  const BodyTally* tally = active.tallies->find(step);
  const StepState& state = active.state().steps[step];
  if (tally == nullptr || !tally->are_records_complete || tally->call != state.last_call ||
      state.phase != Phase::execute) {
    return nullptr;
  }
  return std::make_shared<const StepRecords>(tally->records);
}

/// An event that another host receives would reach a wait in memory late. So beside other hosts,
/// the wait stays only until its own commit (I9).
void Engine::State::begin_lingering(ActiveJob& wait) const {
  constexpr Duration alone = std::chrono::milliseconds(50);
  if (!std::holds_alternative<Suspended>(wait.state().steps.front().condition)) return;
  wait.may_linger = false;
  if (!window.is_crowded())
    wait.lingers_until = now.steady + (settings.shares_work ? Duration(1) : alone);
}

/// A parent that waits only for this body is set aside in the same commit.
void Engine::State::release_parent_of(const ActiveJob& body) {
  ActiveJob* parent = body.state().settled ? nullptr : find(body.ancestors.front().job);
  if (parent == nullptr || std::erase(parent->near_bodies, body.state().id) == 0) return;
  if (parent->leaving || parent->touched) return;
  if (parent->batches_open != 0 || !can_be_set_aside(*parent)) return touch(*parent);
  record(*parent);
  weigh(*parent);
  if (parent->leaving && !parent->ancestors.empty()) release_parent_of(*parent);
}

/// The job's next call gets the same number, so this turn's answer must never reach the job. A turn
/// that still runs keeps its slot, and the job starts no call until it has ended.
void Engine::State::disown_turn(JobId id, CallTable::Call& turn) {
  if (!turn.track.is_over()) {
    turn.track.start = CallStart::unrecorded;
    turn.track.in_doubt = false;
  } else if (const auto waiting = deferred.find(id); waiting != deferred.end()) {
    std::erase_if(waiting->second, [&turn](const Event& event) {
      const auto* report = std::get_if<CallReported>(&event);
      return report != nullptr && report->call.number == turn.number;
    });
  }
}

/// The body may end differently once it has been loaded again.
void Engine::State::drop_tallies_above(const JobState& lost) {
  const std::optional<ParentLink>& link = lost.definition->parent;
  if (ActiveJob* parent = link ? find(link->job) : nullptr) parent->tallies = {};
}

}  // namespace stepd::engine
