#include "host/core/engine/child_jobs.hpp"

#include <algorithm>

#include "host/core/definition/argument_syntax.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/engine/call_keys.hpp"
#include "host/core/engine/job_ids.hpp"
#include "host/core/engine/job_traces.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "model/built_in_operation.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/submit_child.hpp"
#include "model/tags.hpp"

namespace stepd::engine {
namespace {

std::optional<JobId> outermost_of(const JobDefinition& child) {
  return child.enclosure ? std::optional(child.enclosure->outermost) : std::nullopt;
}

void inherit_permits(JobDefinition& child, const JobState& parent) {
  if (auto held = queue_held_by(parent)) child.admission.ensure().inherited = std::move(held);
  if (auto name = schedule_held_by(*parent.definition)) {
    child.admission.ensure().schedule_above = std::move(name);
  }
}

bool starts_outbox_job(const StepDefinition& step, const Spawn& spawn) {
  return spawn.key == outbox_child_key && starts_outbox_jobs(step.type);
}

/// The earlier run has used the keys of its `finally` and its deferred steps (A11).
void renew_keys_in_replay(JobDefinition& body, const StepDefinition& step) {
  if (!body.enclosure || (!step.is_finally && !body.enclosure->is_deferred)) return;
  const Enclosure& enclosure = *body.enclosure;
  if (!enclosure.message || !enclosure.message->replayed) return;
  body.key_root = cause_digest({"replay", body.key_root, to_text(enclosure.outermost)});
}

/// A service may still work on an operation's unanswered request, which a function's clean-up and
/// its deferred steps must not overtake (C8).
void wait_out_requests(JobDefinition& body, const JobState& job, StepIndex step) {
  const Rare<Due>& due = job.steps[step].children.requests_due;
  if (due && due->at > job.last_at && is_cleanup(body) && is_function(job, step) &&
      !runs_cleanup(job, step)) {
    body.admission.ensure().run_at = due->at;
  }
}

ChildOutcome outcome_for_parent(const JobState& job, const Limits& limits) {
  ChildOutcome outcome{.word = word_of(job), .settled_at = job.last_at};
  const bool undid = outcome.word == JobWord::compensated && undone_job(*job.definition);
  if (job.cause && !undid) outcome.error = job.cause->error;
  if (job.settled != SettledState::succeeded) return outcome;
  Resolution output = job_output(job, limits.output_bytes_max);
  if (auto* error = std::get_if<Error>(&output)) {
    outcome.error = std::move(*error);
  } else {
    outcome.output = std::get<text::JsonText>(std::move(output));
    if (job.hidden_effect && job.definition->enclosure) outcome.error = hidden_effect_error(job);
  }
  return outcome;
}

}  // namespace

/// Of two deadlines the earlier one counts (A5).
JobDefinition ChildJobs::define(const JobState& job, StepIndex step, const Spawn& spawn) const {
  JobDefinition definition = *spawn.definition;
  definition.parent = ParentLink{job.id, step, spawn.key};
  const bool is_named = definition.enclosure && !definition.key_root.empty();
  definition.key_root = cause_digest({"child", key_of(job, step, Phase::execute, host_.settings),
                                      is_named ? definition.key_root : spawn.key});
  inherit_permits(definition, job);
  definition.from_outbox = starts_outbox_job(job.definition->steps[step], spawn);
  // A row that was refused at first keeps its place through the job that holds it (Q16).
  if (definition.from_outbox && job.calls != 0 &&
      (definition.admission || starts_outbox_job(definition.steps.front(), spawn))) {
    definition.admission.ensure().place = place_of(job);
  }
  if (definition.enclosure) {
    definition.enclosure = enclosure_for(job, step, *std::move(definition.enclosure));
    definition.priority = job.priority;
    definition.first_id = job.definition->first_id;
    definition.reads_first_id = job.definition->reads_first_id;
    if (job.definition->escapes_insertions)
      definition.escapes_insertions = needs_escaping(definition);
    if (definition.runs_on.empty() && !label_of(job, step).empty()) {
      definition.runs_on = runs_on_of(job, step);
    }
    definition.has_stable_keys = job.definition->has_stable_keys && may_run_functions(definition);
    renew_keys_in_replay(definition, job.definition->steps[step]);
    wait_out_requests(definition, job, step);
    if (definition.origin) definition.origin->resumption.ensure().entries.clear();
  }
  if (const auto trace = trace_of(job, host_))
    definition.trace = trace->call(job.steps[step].last_call);
  if (calls_instance(definition)) return definition;  // It always awaits its reply (I13).
  if (definition.enclosure && !host_.settings.simulates_waits &&
      inherits_timeout(job, step, definition)) {
    const Duration left =
        job.deadline_passed ? Duration{} : host_.end_of_deadline(job) - host_.now.wall;
    if (left <= definition.deadline.value_or(left)) {
      definition.deadline = std::max(Duration(1), left);
      definition.enclosure->times_out = definition.enclosure->inherits_timeout = true;
    }
  }
  // Otherwise a timeout is not inherited: it reaches the children as a rollback (G4).
  if (job.definition->deadline && !job.past_pivot && !is_cleanup(definition) &&
      !has_timeout(*job.definition) && !submits_for_call(definition)) {
    const Duration left = host_.end_of_deadline(job) - host_.now.wall;
    if (definition.enclosure && left <= definition.deadline)
      definition.enclosure->times_out = false;
    definition.deadline = std::max(Duration(1), std::min(left, definition.deadline.value_or(left)));
  }
  return definition;
}

NewJob ChildJobs::child_of(const JobDefinition& definition, const Spawn& spawn) {
  Entries first{Submitted{}};
  if (const auto& origin = spawn.definition->origin) add_resumed_entries(first, *origin);
  NewJob child{
      .id = next_job_id(ids_, host_.now.wall, host_.settings.session_token),
      .tenant = definition.tenant,
      .name = definition.name,
      .head = {.word = JobWord::queued, .due = host_.now.wall, .priority = definition.priority},
      .at = host_.now.wall,
      .definition = encode(definition),
      .first_row = encode(first),
      .parent = definition.parent,
      .outermost = outermost_of(definition),
      .tags = tags_of(definition)};
  if (!spawn.operation.empty()) child.operation = spawn.operation;
  admissions_.hold_at_gate(child, definition);
  return child;
}

/// Whether it may be undone, and is not already, the store says; the child is not in memory.
NewJob ChildJobs::undo_of(const JobState& job, StepIndex step, const Spawn& spawn) {
  const JobId id = ids_.next(host_.now.wall);
  auto definition = std::make_shared<JobDefinition>(spawn.undo->definition);
  definition->parent = ParentLink{job.id, step, spawn.key};
  if (const auto trace = trace_of(job, host_))
    definition->trace = trace->call(job.steps[step].last_call);
  inherit_permits(*definition, job);
  if (definition->enclosure) definition->priority = job.priority;
  JobState state = fresh(id, definition);
  apply(state, JournalRow{1, host_.now.wall, spawn.undo->first_row});
  NewJob undo{
      .id = id,
      .tenant = definition->tenant,
      .name = definition->name,
      .head = {.word = word_of(state), .due = host_.now.wall, .priority = definition->priority},
      .at = host_.now.wall,
      .definition = encode(*definition),
      .first_row = encode(spawn.undo->first_row),
      .parent = definition->parent,
      .derivation = spawn.undo->derivation,
      .outermost = outermost_of(*definition),
      .tags = tags_of(*definition)};
  admissions_.hold_at_gate(undo, *definition);
  return undo;
}

/// The consumer's job is recorded as if its call had started the child, so the keys are the same.
void ChildJobs::start_outbox_job(SentMessage& row, const OutboxJob& job) {
  const Spawn& spawn = job.spawn;
  for (Delivery& delivery : row.deliveries) {
    if (!delivery.job) continue;
    NewJob& consumer = *delivery.job;
    auto definition = std::make_shared<const JobDefinition>(decode_definition(consumer.definition));
    if (!definition->is_own || !starts_outbox_job(definition->steps.front(), spawn)) continue;
    const Entries first_row{
        Submitted{}, ChildrenSpawned{0, 1},
        StepMoved{.effect = Effect::done, .to = Succeeded{}, .output = text::JsonText("{}")}};
    consumer.first_row = encode(first_row);
    consumer.head = {.word = JobWord::waiting};
    JobDefinition child = define(fresh(consumer.id, std::move(definition)), 0, spawn);
    // A job with `idempotency: key` has brought its root along (A14).
    if (!spawn.definition->key_root.empty()) child.key_root = spawn.definition->key_root;
    NewJob made = child_of(child, spawn);
    if (!child.key.empty()) made.key = SubmitKey{.key = child.key, .content = job.content};
    delivery.child = std::move(made);
  }
}

std::optional<ForParent> for_parent(const ActiveJob& active, bool says_head, const Limits& limits) {
  const JobState& job = active.state();
  const auto& parent = job.definition->parent;
  if (!parent) return std::nullopt;
  if (job.settled) {
    return ForParent{.parent = *parent,
                     .outcome = outcome_for_parent(job, limits),
                     .requests_until = end_of_requests(job)};
  }
  const bool follows_turn = may_follow_parent_back(job);
  if (!says_head || (!follows_turn && active.ancestors.empty())) return std::nullopt;
  return ForParent{*parent, {}, follows_turn, active.ancestors};
}

}  // namespace stepd::engine
