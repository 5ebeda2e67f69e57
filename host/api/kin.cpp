#include "host/api/kin.hpp"

#include "host/model/codec.hpp"
#include "host/rules/job_state.hpp"
#include "host/rules/why.hpp"

namespace stepd::http {
namespace {

void add_control_flow(JobKin& kin, storage::Reader& reader, const engine::JobState& job) {
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (const auto loop = loop_count(reader, job, step, kin.children)) kin.loops[step] = *loop;
  }
  const std::optional<engine::ParentLink>& link = job.definition->parent;
  if (!link || !job.definition->enclosure) return;
  // An inline body is named after its step, which saves reading a large parent.
  if (!job.definition->workflow) {
    kin.parent_step = job.definition->name;
    return;
  }
  // After an import, the parent's id may belong to another job.
  const auto parent = reader.find(link->job);
  if (!parent || parent->tenant != job.definition->tenant) return;
  const engine::JobDefinition definition = engine::decode_definition(parent->definition);
  if (link->step < definition.steps.size()) kin.parent_step = definition.steps[link->step].id;
}

}  // namespace

JobKin kin_of(storage::Reader& reader, const engine::LoadedJob& job,
              const engine::JobState& state) {
  JobKin kin{.derived = reader.derived(job.id, derived_max), .children = job.mail.children};
  // Other flags follow from the journal, which may be ahead of the head.
  kin.flagged = job.head.attention && (job.head.settled_at || !job.head.needs.empty());
  kin.trouble = body_trouble(reader, state);
  kin.imported_at = job.imported_at;
  add_control_flow(kin, reader, state);
  const auto id = reader.undo_of(job.id);
  if (!id) return kin;
  kin.undo.emplace().job = *id;
  if (const auto undo = reader.find(*id)) {
    kin.undo->state = engine::word_of(engine::fold(*undo), undo->head);
  }
  return kin;
}

}  // namespace stepd::http
