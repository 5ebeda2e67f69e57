#include "host/core/engine/bodies.hpp"

#include <map>
#include <utility>

#include "host/core/rules/body_rules.hpp"
#include "model/flow.hpp"

namespace stepd::engine {

/// The store may have marked this job's steps as paused for a body below them, which only this job
/// can take back. So it states its marks with its next record.
void set_ancestors(ActiveJob& active, std::vector<Ancestor> ancestors) {
  if (!active.state().definition->enclosure) return;
  active.ancestors = std::move(ancestors);
  active.restate_marks();
}

/// A job that is leaving is checked by the store when its head is written. One with bodies of its
/// own passes a resume on even if it has missed the pause, which a body below it may have seen.
/// From another host, such a resume arrives as mail in which nothing has changed.
void tell_bodies(const Mail& mail, JobTable& jobs) {
  std::map<std::pair<JobId, StepIndex>, BodyMarks> news;
  for (const Ancestor& each : mail.ancestors) news[{each.job, each.step}] = each.marks;
  const auto tell = [&](ActiveJob& active) {
    if (active.leaving) return;
    for (Ancestor& known : active.ancestors) {
      const auto changed = news.find({known.job, known.step});
      if (changed == news.end() || changed->second == known.marks) continue;
      active.owes_marks = active.owes_marks || (known.marks.paused && !changed->second.paused);
      known.marks = changed->second;
      jobs.touch(active);
    }
  };
  if (mail.job == JobId{}) {
    for (auto& [id, active] : jobs.all()) tell(*active);
  } else if (ActiveJob* active = jobs.find(mail.job)) {
    tell(*active);
    if (active->leaving || active->ancestors.empty()) return;
    active->owes_marks = true;
    jobs.touch(*active);
  }
}

void obey_ancestors(ActiveJob& active, const HostContext& host) {
  while (true) {
    Entries entries = obey(active.state(), active.ancestors, host.rulebook());
    if (entries.empty()) return;
    active.write(std::move(entries), host.now.wall);
  }
}

void take_flow_outcome(ActiveJob& active, StepIndex step, const Outcome& answer, bool goes_on) {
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
  if (outcome.request_end && answer.kind == OutcomeKind::succeeded) {
    draft.request_end = outcome.request_end;
  }
  if (!outcome.failed_type.empty()) draft.failed_types.ensure()[step] = outcome.failed_type;
  if (!outcome.values.empty() && (goes_on || outcome.has_last_values)) {
    draft.blobs.push_back({.step = step, .phase = values_phase, .bytes = outcome.values.text()});
  }
  if (outcome.shared_values.empty()) return;
  draft.blobs.push_back(
      {StepBlob::Kind::memo, step, Phase::execute, "shared", outcome.shared_values.text()});
}

Rare<RaisedTags> raised_tags(const ActiveJob& active, const Draft& draft) {
  if (active.ancestors.empty()) return {};
  RaisedTags raised{.job = active.ancestors.back().job};
  for (const Entry& entry : draft.entries) {
    const auto* moved = std::get_if<StepMoved>(&entry);
    const bool parks = moved && std::holds_alternative<Parked>(moved->to);
    if (!parks && !std::holds_alternative<Notice>(entry)) continue;
    for (std::string& tag :
         failure_tags(*active.state().definition, {&entry, 1},
                      draft.failed_types ? *draft.failed_types : FailedTypes{})) {
      raised.tags.push_back(std::move(tag));
    }
  }
  if (raised.tags.empty()) return {};
  return raised;
}

/// The calls of stepd.flow and of functions are short and frequent, and an operator cannot wait for
/// a gap.
bool waits_for_flow_call(ActiveJob& active, const VerbRequested& event) {
  const JobState& job = active.state();
  if (event.verb.step.empty() || event.verb.kind == Verb::Kind::abandon) return false;
  const auto step = find_step(*job.definition, event.verb.step);
  if (!step || !has_bodies(job, *step) || !is_in_call(job.steps[*step])) return false;
  active.after_flow_call.push_back(event);
  return true;
}

}  // namespace stepd::engine
