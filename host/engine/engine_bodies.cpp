#include <map>
#include <utility>

#include "host/engine/engine_state.hpp"
#include "host/rules/body_rules.hpp"

/// The bodies in memory learn of the marks above them, and obey them (B1).
namespace stepd::engine {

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

/// The calls of stepd.flow are short and frequent, and an operator cannot wait for a gap.
bool Engine::State::waits_for_flow_call(ActiveJob& active, const VerbRequested& event) {
  const JobState& job = active.state();
  if (event.verb.step.empty() || event.verb.kind == Verb::Kind::abandon) return false;
  const auto step = find_step(*job.definition, event.verb.step);
  if (!step || !job.definition->steps[*step].flow || !is_in_call(job.steps[*step])) return false;
  active.after_flow_call.push_back(event);
  return true;
}

}  // namespace stepd::engine
