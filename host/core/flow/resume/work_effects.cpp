#include "host/core/flow/resume/work_effects.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "host/core/definition/step_snapshot.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/unseen_events.hpp"
#include "host/core/rules/body_paths.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/function_instance.hpp"
#include "model/resumption.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

using engine::JobState;
using engine::StepIndex;

bool executes_bodies(const JobState& job, StepIndex step) {
  return job.definition->steps[step].flow || is_function(job, step);
}

bool is_step_undone(const SettledWork& work, StepIndex step) {
  return std::holds_alternative<engine::Compensated>(work.job.steps[step].condition) ||
         (work.is_undone && needs_compensation(work.job, step));
}

/// A child that has been removed may have been undone.
WorkEffects effects_of_child(storage::Reader& reader, const SettledWork& work, StepIndex step,
                             const storage::ChildLine& line) {
  const auto loaded = reader.find(line.job);
  if (!loaded)
    return {.standing = work.path_of(step),
            .undone = work.path_of(step),
            .revoked = executes_bodies(work.job, step) ? work.path_of(step) : ""};
  const SettledWork child = work_below(reader, work, step, engine::fold(*loaded));
  if (is_cleanup(*child.job.definition)) return {};
  WorkEffects effects = effects_in(reader, child);
  if (child.job.backward || line.discarded || !executes_bodies(work.job, step))
    effects.revoked.clear();
  return effects;
}

WorkEffects effects_of_children(storage::Reader& reader, const SettledWork& work, StepIndex step) {
  constexpr std::size_t page = storage::lines_per_read;
  WorkEffects all;
  if (work.job.steps[step].children.spawned_in_row == 0) return all;
  for (std::uint32_t after = 0;;) {
    const auto children = reader.settled_children(work.job.id, step, after, page);
    for (const storage::ChildLine& child : children) {
      after = child.number;
      if (!engine::is_name_of_undo(child.key)) all.add(effects_of_child(reader, work, step, child));
    }
    if (children.size() < page) return all;
  }
}

/// What a rerun has kept has no effect on record, but stands all the same (J5).
bool may_stand(storage::Reader& reader, const JobState& job, StepIndex step) {
  const engine::StepState& state = job.steps[step];
  const bool is_inherited =
      source_of(job, step) != job.id && std::holds_alternative<engine::Succeeded>(state.condition);
  if (executes_bodies(job, step)) {
    return is_inherited || continued_step(*job.definition, step) != nullptr ||
           kept_operations(*job.definition, step) != nullptr;
  }
  if (engine::is_event_wait(job.definition->steps[step])) {
    return is_inherited || (event_of(job, step) && !has_lost_event(reader, job, step));
  }
  if (!is_inherited && state.effect == engine::Effect::none) return false;
  return snapshot(job, step) == nullptr || !only_reads(job, step);
}

/// The end of an instance removes the events that have returned, and retention removes used ones.
/// So only the letter tells whether the instance has used its message (I3).
bool has_lost_letter(storage::Reader& reader, const engine::JobDefinition& wait,
                     const std::string& message) {
  constexpr std::size_t letters_max = 10'000;
  const engine::MessageLink* instance = engine::function_instance_of(wait);
  if (instance == nullptr || !wait.enclosure || !reader.message(wait.tenant, message)) return false;
  const auto is_used = [&](const storage::LetterLine& letter) {
    return letter.subscriber == instance->subscriber && letter.job == wait.enclosure->outermost &&
           letter.state == storage::LetterState::taken;
  };
  return std::ranges::none_of(reader.letters(wait.tenant, message, letters_max), is_used);
}

}  // namespace

std::string SettledWork::path_of(StepIndex step) const {
  return path.empty() ? job.definition->steps[step].id : path_of_step(path, job, step);
}

void WorkEffects::add(const WorkEffects& other) {
  if (standing.empty()) standing = other.standing;
  if (fenced.empty()) fenced = other.fenced;
  if (left.empty()) left = other.left;
  if (undone.empty()) undone = other.undone;
  if (revoked.empty()) revoked = other.revoked;
  all_standing.insert(other.all_standing.begin(), other.all_standing.end());
}

SettledWork work_below(storage::Reader& reader, const SettledWork& parent, StepIndex step,
                       JobState child) {
  const engine::ParentLink link = child.definition->parent.value_or(engine::ParentLink{});
  const bool is_body = executes_bodies(parent.job, step);
  std::string path = parent.path_of(step);
  if (is_body && branch_in(parent.job, step).is_loop()) {
    path = path_of_iteration(path, branch_in(parent.job, step), operation_of(link.key));
  }
  // A body has no undo if an operator has resolved the compensation above it.
  const bool is_undone_above = is_body && link.job == parent.job.id && is_step_undone(parent, step);
  const bool is_undone =
      has_anything_to_undo(child) &&
      ((is_undone_above && !is_committed(reader, child)) || reader.undo_of(child.id));
  return {.job = std::move(child), .path = std::move(path), .is_undone = is_undone};
}

WorkEffects effects_in(storage::Reader& reader, const SettledWork& work) {
  WorkEffects all;
  for (StepIndex step = 0; step < work.job.steps.size(); ++step) {
    if (!work.job.definition->steps[step].is_finally) all.add(effects_in(reader, work, step));
  }
  return all;
}

WorkEffects effects_in(storage::Reader& reader, const SettledWork& work, StepIndex step) {
  const JobState& job = work.job;
  const engine::StepState& state = job.steps[step];
  const std::string path = work.path_of(step);
  if (std::holds_alternative<engine::Left>(state.condition))
    return {.standing = path, .left = path};
  if (!executes_bodies(job, step) && is_step_undone(work, step)) {
    if (!lacks_undo(job.definition->steps[step], args_of(job, step)))
      return {.undone = path, .revoked = path};
    // Releases before 1.2 have recorded such a success as compensated.
    if (state.effect != engine::Effect::done) return {.fenced = path};
  }
  WorkEffects effects = effects_of_children(reader, work, step);
  if (may_stand(reader, job, step)) {
    effects.standing = path;
    effects.all_standing.insert(path);
  }
  return effects;
}

bool has_lost_event(storage::Reader& reader, const JobState& job, StepIndex step) {
  const auto taken = events_of(job, step);
  if (taken.empty()) return false;
  const auto event = stored_event(reader, job.definition->tenant, taken.front()->number);
  if (!event) return has_lost_letter(reader, *job.definition, taken.front()->id);
  return event->given_to != job.id && event->job != job.id;
}

}  // namespace stepd::flow
