#include <map>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/body_rules.hpp"
#include "model/flow.hpp"

/// The bodies in memory learn of the marks above them, and obey them (B1). Their trouble rises
/// (B2).
namespace stepd::engine {

/// The limit sends a long or wide loop through the store, where it takes turns with other jobs
/// (Q8).
void Engine::State::start_in_memory(ActiveJob& parent, StepIndex step, const Spawn& spawn,
                                    NewJob& body) {
  constexpr std::uint32_t started_max = 16;
  if (spawn.undo || !body.outermost || spawn.definition->shares_values) return;
  if (spawn.definition->origin) return;  // Its first row has more than its submission (J16).
  if (body.permits || body.head.word != JobWord::queued) return;
  if (ending || is_handed_over(parent) || parent.near_bodies_started == started_max) return;
  if (!window.has_room_for_body(now.steady)) return;
  // Parents that stay for their bodies must leave most of the window's bytes to others (D13).
  weigh(parent);
  if (body.definition.size() > place_bytes || 2 * window.bytes() > window.bytes_max() ||
      workers.is_crowded())
    return;
  if (!has_quota_room(body.tenant)) return;
  if (parent.tenant->quota.calls_max != 0) ++arrivals[body.tenant];
  body.claimed = true;
  body.ancestors.push_back({parent.state().id, step});
  body.ancestors.insert(body.ancestors.end(), parent.ancestors.begin(), parent.ancestors.end());
  parent.near_bodies.push_back(body.id);
  ++parent.near_bodies_started;
  window.reserve_body();
  ++near_bodies_now;
}

void Engine::State::on(BodiesStarted& event) {
  for (LoadedJob& body : event.jobs) take_in(std::move(body));
}

/// The parent is decided again, and is set aside if it now waits only for jobs in the store.
void Engine::State::note_body_left(const JobState& body) {
  const std::optional<ParentLink>& link = body.definition->parent;
  ActiveJob* parent = link ? find(link->job) : nullptr;
  if (parent && std::erase(parent->near_bodies, body.id) != 0 && !parent->leaving) touch(*parent);
}

void Engine::State::take_flow_outcome(ActiveJob& active, StepIndex step, const Outcome& answer,
                                      bool goes_on) {
  const FlowOutcome& outcome = *answer.flow;
  Draft& draft = active.draft();
  for (const std::string& key : outcome.discarded) {
    if (goes_on) draft.discarded.push_back({.job = active.state().id, .step = step, .key = key});
  }
  if (BodyTally* tally = active.tallies ? active.tallies->find(step) : nullptr) {
    if (!outcome.discarded.empty()) tally->records = {};  // Their rows get a mark.
  }
  // A function's turn that was stopped is repeated, and may then keep the events. A success is
  // recorded even during a rollback.
  if (goes_on || answer.kind == OutcomeKind::succeeded || is_run_by_host(active.state(), step)) {
    draft.returned.insert(draft.returned.end(), outcome.returned.begin(), outcome.returned.end());
  }
  if (!outcome.failed_type.empty()) draft.failed_types.ensure()[step] = outcome.failed_type;
  if (!outcome.values.empty() && (goes_on || outcome.has_last_values)) {
    draft.blobs.push_back({.step = step, .phase = values_phase, .bytes = outcome.values.text()});
  }
  if (outcome.shared_values.empty()) return;
  draft.blobs.push_back(
      {StepBlob::Kind::memo, step, Phase::execute, "shared", outcome.shared_values.text()});
}

Rare<RaisedTags> Engine::State::raised_tags(const ActiveJob& active, const Draft& draft) {
  if (active.ancestors.empty()) return {};
  RaisedTags raised{.job = active.ancestors.back().job};
  for (const Entry& entry : draft.entries) {
    const auto* moved = std::get_if<StepMoved>(&entry);
    const bool parks = moved && std::holds_alternative<Parked>(moved->to);
    if (!parks && !std::holds_alternative<OperatorActed>(entry)) continue;
    for (std::string& tag :
         failure_tags(*active.state().definition, {&entry, 1},
                      draft.failed_types ? *draft.failed_types : FailedTypes{})) {
      raised.tags.push_back(std::move(tag));
    }
  }
  if (raised.tags.empty()) return {};
  return raised;
}

/// The store may have marked this job's steps as paused for a body below them, which only this job
/// can take back. So it states its marks with its next record.
void Engine::State::set_ancestors(ActiveJob& active, std::vector<Ancestor> ancestors) {
  if (!active.state().definition->enclosure) return;
  active.ancestors = std::move(ancestors);
  active.restate_marks();
}

/// A job that is leaving is checked by the store when its head is written. One with bodies of its
/// own passes a resume on even if it has missed the pause, which a body below it may have seen.
/// From another host, such a resume arrives as mail in which nothing has changed.
void Engine::State::tell_bodies(const Mail& mail) {
  std::map<std::pair<JobId, StepIndex>, BodyMarks> news;
  for (const Ancestor& each : mail.ancestors) news[{each.job, each.step}] = each.marks;
  const auto tell = [&](ActiveJob& active) {
    if (active.leaving) return;
    for (Ancestor& known : active.ancestors) {
      const auto changed = news.find({known.job, known.step});
      if (changed == news.end() || changed->second == known.marks) continue;
      active.owes_marks = active.owes_marks || (known.marks.paused && !changed->second.paused);
      known.marks = changed->second;
      touch(active);
    }
  };
  if (mail.job == JobId{}) {
    for (auto& [id, active] : jobs) tell(*active);
  } else if (ActiveJob* active = find(mail.job)) {
    tell(*active);
    if (active->leaving || active->ancestors.empty()) return;
    active->owes_marks = true;
    touch(*active);
  }
}

void Engine::State::obey_ancestors(ActiveJob& active) {
  while (true) {
    Entries entries = obey(active.state(), active.ancestors, rulebook());
    if (entries.empty()) return;
    active.write(std::move(entries), now.wall);
  }
}

/// The calls of stepd.flow and of functions are short and frequent, and an operator cannot wait for
/// a gap.
bool Engine::State::waits_for_flow_call(ActiveJob& active, const VerbRequested& event) {
  const JobState& job = active.state();
  if (event.verb.step.empty() || event.verb.kind == Verb::Kind::abandon) return false;
  const auto step = find_step(*job.definition, event.verb.step);
  if (!step || !has_bodies(job, *step) || !is_in_call(job.steps[*step])) return false;
  active.after_flow_call.push_back(event);
  return true;
}

}  // namespace stepd::engine
