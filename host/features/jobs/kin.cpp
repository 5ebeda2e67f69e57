#include "host/features/jobs/kin.hpp"

#include "host/core/rules/job_state.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/jobs/explain/job_values.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/tags.hpp"

namespace stepd::http {
namespace {

std::vector<std::string> steps_of(storage::Reader& reader, engine::JobId id,
                                  const std::string& tenant) {
  // After an import, the parent's id may belong to another job.
  const auto parent = engine::unless_damaged(reader.find(id));
  if (!parent || parent->tenant != tenant) return {};
  const engine::JobDefinition definition = engine::decode_definition(parent->definition);
  std::vector<std::string> ids;
  ids.reserve(definition.steps.size());
  for (const engine::StepDefinition& step : definition.steps) ids.push_back(step.id);
  return ids;
}

void add_control_flow(JobKin& kin, storage::Reader& reader, const engine::JobState& job,
                      ParentSteps& parents) {
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (const auto loop = loop_count(reader, job, step, kin.children)) kin.loops[step] = *loop;
  }
  const std::optional<engine::ParentLink>& link = job.definition->parent;
  if (!link || !job.definition->enclosure) return;
  // An inline body is named after its step, which saves reading a large parent. A racer is not,
  // and its key is a number below 100 (G3).
  const bool may_be_racer = link->key.size() <= 2;
  if (!job.definition->workflow && !may_be_racer) {
    kin.parent_step = job.definition->name;
    return;
  }
  const std::pair parent(link->job, job.definition->tenant);
  if (!parents.contains(parent))
    parents.emplace(parent, steps_of(reader, link->job, parent.second));
  const std::vector<std::string>& steps = parents.at(parent);
  if (!job.definition->workflow) kin.parent_step = job.definition->name;
  if (link->step < steps.size()) kin.parent_step = steps[link->step];
}

void add_functions(JobKin& kin, storage::Reader& reader, const engine::JobState& job) {
  kin.values = values_of(reader, job);
  bool may_have_submitted = false;
  for (engine::StepIndex step = 0; step < job.steps.size() && !may_have_submitted; ++step) {
    const auto loop = kin.loops.find(step);
    may_have_submitted = loop != kin.loops.end()
                             ? loop->second.started != 0 && engine::is_function(job, step)
                             : job.steps[step].children.spawned_in_row != 0;
  }
  if (!may_have_submitted) return;
  const storage::JobSearch search{
      .filter = {.tenant = job.definition->tenant},
      .tags = {engine::tag_text(engine::submitter_tag, engine::submitter_name(job.id))},
      .limit = derived_max,
      .examined_max = derived_max};
  kin.submitted = reader.search(search).lines;
}

}  // namespace

JobKin kin_of(storage::Reader& reader, const engine::LoadedJob& job, const engine::JobState& state,
              ParentSteps* parents) {
  JobKin kin{.derived = reader.derived(job.id, derived_max), .children = job.mail.children};
  // Other flags follow from the journal, which may be ahead of the head.
  kin.flagged = job.head.attention && (job.head.settled_at || !job.head.needs.empty());
  kin.flagged = kin.flagged || (state.hidden_effect && !state.settled);
  kin.trouble = body_trouble(reader, state);
  kin.imported_at = job.imported_at;
  ParentSteps none;
  add_control_flow(kin, reader, state, parents != nullptr ? *parents : none);
  add_functions(kin, reader, state);
  const auto id = kin.derived.empty() ? std::nullopt : reader.undo_of(job.id);
  if (!id) return kin;
  kin.undo = JobKin::Undo{.job = *id};
  if (const auto undo = engine::unless_damaged(reader.find(*id))) {
    kin.undo->state = engine::word_of(engine::fold(*undo), undo->head);
  }
  return kin;
}

}  // namespace stepd::http
