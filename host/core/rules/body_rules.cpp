#include "host/core/rules/body_rules.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "host/core/rules/abandoned_race.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"

namespace stepd::engine {
namespace {

/// A pause reaches every body. The other marks stop at a job with a pivot, which sets its own marks
/// if it follows them (F8).
BodyMarks marks_in_force(std::span<const Ancestor> ancestors) {
  BodyMarks all;
  bool passes = true;
  for (const Ancestor& above : ancestors) {
    all.paused = all.paused || above.marks.paused;
    all.turned_back = all.turned_back || (passes && above.marks.turned_back);
    all.skipped = all.skipped || (passes && above.marks.skipped);
    all.left = all.left || (passes && above.marks.left);
    passes = passes && above.marks.passes_on;
  }
  return all;
}

/// As for an operator's skip, a running call finishes and a pivot in doubt is decided first (O3).
Entries skip_idle_steps(const JobState& job) {
  Entries entries;
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    if (is_in_call(state)) continue;
    if (job.backward) {
      entries.emplace_back(end_of_compensation(job, moved(job, step, Left{})));
    } else if (!job.definition->steps[step].pivot || state.effect != Effect::possible) {
      StepMoved entry = moved(job, step, Skipped{});
      entry.phase = Phase::execute;
      entries.emplace_back(std::move(entry));
    }
  }
  return entries;
}

bool only_waits_for_bodies(const JobState& job, StepIndex step) {
  const auto& admission = job.definition->admission;
  const auto* suspended = std::get_if<Suspended>(&job.steps[step].condition);
  if (!admission || suspended == nullptr || suspended->wait.due || suspended->wait.takes_event) {
    return false;
  }
  // A body inherits its place. The outermost job must be the holder, and no child of one.
  const bool has_key = job.definition->enclosure && admission->inherited
                           ? admission->inherited->key.has_value()
                           : job.queue_key && !admission->inherited;
  return has_key && job.progress.active.size() == 1 && job.progress.broods_open == 1;
}

}  // namespace

BodyMarks marks_of(const JobState& job, StepIndex step) {
  const JobDefinition& definition = *job.definition;
  if (!has_bodies(job, step)) return {};
  const StepState& state = job.steps[step];
  const bool is_nested = definition.enclosure.has_value();
  const bool is_done = std::holds_alternative<Skipped>(state.condition) ||
                       std::holds_alternative<Succeeded>(state.condition);
  const bool is_finally = definition.steps[step].is_finally;
  const bool cleans_up = runs_function_cleanup(job, step);
  const bool is_turned_back = job.backward && state.phase == Phase::execute && !cleans_up;
  return {.is_nested = is_nested,
          .passes_on = is_nested && !is_cleanup_body(definition) && !is_finally && !cleans_up &&
                       std::ranges::none_of(definition.steps, &StepDefinition::pivot),
          .paused = job.paused,
          .turned_back = is_turned_back,
          .skipped = !job.backward && is_done,
          .left = std::holds_alternative<Left>(state.condition) || (is_finally && is_done),
          .is_idle = only_waits_for_bodies(job, step),
          .cleans_up = cleans_up,
          .is_forced = is_turned_back && job.is_forced};
}

Entries obey(const JobState& job, std::span<const Ancestor> ancestors, const Rulebook& rules) {
  if (job.settled) return {};
  const BodyMarks marks = marks_in_force(ancestors);
  if (marks.turned_back && may_follow_parent_back(job)) {
    return std::get<Entries>(decide(job, ParentTurnedBack{}, rules));
  }
  const bool is_forced = !ancestors.empty() && ancestors.front().marks.is_forced;
  if (is_forced && job.backward && !job.is_forced && has_any_bodies(job)) return {CancelForced{}};
  if (marks.paused && !job.paused) return {Paused{}};
  if (!marks.paused && is_paused_from_above(job)) return {Resumed{}};
  // A deferred step also follows a compensation that was skipped (H11).
  if (job.definition->enclosure && job.definition->enclosure->is_deferred) return {};
  const bool skips = job.backward || is_cleanup_body(*job.definition) ? marks.left : marks.skipped;
  return skips && !job.ending ? skip_idle_steps(job) : Entries();
}

std::optional<Refused> refusal_by_ancestors(const JobState& job,
                                            std::span<const Ancestor> ancestors, const Verb& verb) {
  if (verb.kind != Verb::Kind::resume || job.settled || job.has_own_pause) return std::nullopt;
  if (job.request_ids.contains(verb.request_id)) return std::nullopt;
  std::string paused;  // the outermost of the paused jobs
  for (const Ancestor& above : ancestors) {
    if (above.marks.paused) paused = to_text(above.job);
  }
  if (paused.empty()) return std::nullopt;
  return Refused{Refused::Why::wrong_state,
                 "job " + to_text(job.id) + " runs a part of job " + paused +
                     " and is paused with it; resume that job",
                 {{"resume_job", paused}}};
}

bool is_stuck(const StepState& step) {
  return std::holds_alternative<Parked>(step.condition) ||
         std::holds_alternative<Retrying>(step.condition);
}

bool waits_for_bodies(const JobState& job, StepIndex step) {
  const auto* suspended = std::get_if<Suspended>(&job.steps[step].condition);
  return suspended != nullptr && suspended->wait.children && has_bodies(job, step);
}

/// A step that has run has itself waited for all before it, so the search only passes skipped ones.
bool awaits_skipped_bodies(const JobState& job, StepIndex step) {
  if (job.progress.broods_open == 0 || job.backward) return false;
  const std::vector<StepDefinition>& steps = job.definition->steps;
  std::vector<StepIndex> open{step};
  std::set<StepIndex> seen;
  while (!open.empty()) {
    const StepIndex later = open.back();
    open.pop_back();
    for (const StepIndex before : steps[later].after) {
      if (job.steps[before].children.open && has_bodies(job, before)) return true;
      const bool is_skipped = std::holds_alternative<Skipped>(job.steps[before].condition);
      if (is_skipped && seen.insert(before).second) open.push_back(before);
    }
  }
  return false;
}

}  // namespace stepd::engine
