#include <algorithm>
#include <memory>
#include <utility>

#include "host/core/engine/bodies.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/function_instance.hpp"

/// A body and its parent share commits (B9). The body's first call is recorded with its creation,
/// and the parent's next call with the body's end. The engine decides both ahead of the store, and
/// states in the change what it has assumed. If that is wrong, the change is a conflict: its call
/// does not start, and the job is loaded again (D1).
namespace stepd::engine {
namespace {

/// Otherwise the body waits for the commit, and learns from the store what it has to obey.
bool is_unhindered(const ActiveJob& parent, const NewJob& body, const JobDefinition& definition) {
  const JobState& job = parent.state();
  const bool is_out_of_time = definition.deadline && *definition.deadline <= Duration(1);
  const auto hinders = [](const Ancestor& above) { return above.marks.has_any(); };
  return !job.backward && !job.deadline_passed && !is_out_of_time &&
         std::ranges::none_of(body.ancestors, hinders) &&
         std::ranges::count(parent.draft().discarded, body.parent) == 0;
}

}  // namespace

/// A new body is touched behind its parent, so the store has made it before its first change.
/// A settled body is recorded at once, so the store has counted it before its parent's change.
void Engine::State::follow_up_in_tree(ActiveJob& active, std::size_t place) {
  if (active.tallies) apply_tallies(active);
  follow_up(active);
  if (active.tallies) admit_claimed_bodies(active);
  const JobState& job = active.state();
  const std::optional<ParentLink>& link = job.definition->parent;
  if (!link || !job.settled || active.leaving || active.admitted_in == output.batch) return;
  ActiveJob* parent = jobs.find(link->job);
  BodyTally* tally =
      parent != nullptr && parent->tallies ? parent->tallies->find(link->step) : nullptr;
  if (tally == nullptr || active.draft().entries.empty() ||
      std::ranges::count(parent->near_bodies, job.id) == 0) {
    return;
  }
  jobs.skip_touched(place);
  record(active);
  jobs.weigh(active);
  assert_that(!output.changes.empty() && output.changes.back().job == job.id, job.id,
              "a body is recorded before its parent counts it");
  const ForParent& said = *output.changes.back().for_parent;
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
  if (parent.leaving || calls.is_held(job.id)) return false;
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
    if (!host.settings.suspects.empty() || !is_unhindered(parent, made, *claimed.definition))
      continue;
    const JobSize size(*claimed.definition, made.definition.size());
    JobState job = fresh(made.id, std::move(claimed.definition));
    begin_row(job, 1, made.at);
    engine::apply(job, Entry(Submitted{}));
    ActiveJob& body = jobs.add(std::move(job), size);
    body.head_on_record = made.head;
    body.admitted_in = output.batch;
    const JobDefinition& definition = *body.state().definition;
    body.may_linger = function_instance_of(definition) != nullptr && !parent.was_idle &&
                      definition.steps.size() == 1 && is_event_wait(definition.steps.front());
    set_ancestors(body, std::exchange(made.ancestors, {}));
    jobs.touch(body);
    made.is_in_memory = true;
    window.release_bodies(1);
    --near_bodies_now;
    if (BodyTally* tally = parent.tallies->find(step)) expect_row(*tally, made);
  }
}

/// A parent that waits only for this body is set aside in the same commit.
void Engine::State::release_parent_of(const ActiveJob& body) {
  ActiveJob* parent = body.state().settled ? nullptr : jobs.find(body.ancestors.front().job);
  if (parent == nullptr || std::erase(parent->near_bodies, body.state().id) == 0) return;
  if (parent->leaving || parent->touched) return;
  if (parent->batches_open != 0 || !can_be_set_aside(*parent)) return jobs.touch(*parent);
  record(*parent);
  jobs.weigh(*parent);
  if (parent->leaving && !parent->ancestors.empty()) release_parent_of(*parent);
}

}  // namespace stepd::engine
