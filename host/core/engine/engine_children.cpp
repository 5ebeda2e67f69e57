#include <algorithm>

#include "host/core/definition/argument_syntax.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/job_ids.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/submit_child.hpp"
#include "model/tags.hpp"

/// Jobs that steps start, and what they say to those (W3).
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

}  // namespace

/// Unless they start in memory, they are claimed like any other job.
void Engine::State::spawn(ActiveJob& active, StepIndex step, const std::vector<Spawn>& spawns) {
  for (const Spawn& spawn : spawns) {
    std::shared_ptr<const JobDefinition> definition;
    if (!spawn.undo) {
      definition = std::make_shared<const JobDefinition>(define_child(active.state(), step, spawn));
    }
    NewJob child =
        definition ? child_of(*definition, spawn) : undo_of_child(active.state(), step, spawn);
    // The undo of a body belongs to the tree that undoes it, which may be another than its own.
    // So do the cleanup bodies of an undo, and all bodies inside them.
    if (child.outermost &&
        (spawn.undo || is_cleanup(*spawn.definition) || cleans_up(*active.state().definition))) {
      child.outermost = active.ancestors.empty() ? active.state().id : active.ancestors.back().job;
    }
    // A deferred step may start after the bodies of this turn have been admitted.
    if (!definition || !definition->enclosure || !definition->enclosure->is_deferred) {
      start_in_memory(active, step, spawn, child);
    }
    if (child.claimed) {
      active.tallies.ensure().claimed.push_back(
          {.child = active.draft().children.size(), .definition = std::move(definition)});
    } else {
      window.note_store_grew();
    }
    active.draft().children.push_back(std::move(child));
  }
}

void Engine::State::write_what_follows(ActiveJob& active) {
  while (true) {
    if (!active.ancestors.empty()) obey_ancestors(active);
    Entries next = follow(active.state(), rulebook(), active.condition_budget);
    if (next.empty()) return;
    // A deferred step is a body, and the jobs above a body go on when it settles (Q19).
    const bool needs_place =
        std::holds_alternative<DeferredStarted>(next.front()) ||
        (!active.ancestors.empty() && std::holds_alternative<Settled>(next.back()));
    if (needs_place && active.permits.is_vacant()) return;
    if (!std::holds_alternative<DeferredStarted>(next.front())) {
      active.write(std::move(next), now.wall);
      continue;
    }
    const StepIndex step = std::get<DeferredStarted>(next.front()).step;
    const std::vector<Spawn> deferred{next_deferred(active.state(), step)};
    tally_spawns(active, step, deferred.size());
    active.write(std::move(next), now.wall);
    spawn(active, step, deferred);
  }
}

/// The consumer's job is recorded as if its call had started the child, so the keys are the same.
void Engine::State::start_outbox_job(SentMessage& row, const Spawn& spawn) {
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
    delivery.child =
        child_of(define_child(fresh(consumer.id, std::move(definition)), 0, spawn), spawn);
  }
}

/// Of two deadlines the earlier one counts (A5).
JobDefinition Engine::State::define_child(const JobState& job, StepIndex step, const Spawn& spawn) {
  JobDefinition definition = *spawn.definition;
  definition.parent = ParentLink{job.id, step, spawn.key};
  const bool is_named = definition.enclosure && !definition.key_root.empty();
  definition.key_root = cause_digest(
      {"child", key_of(job, step, Phase::execute), is_named ? definition.key_root : spawn.key});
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
    if (definition.origin) definition.origin->resumption.ensure().entries.clear();
  }
  if (const auto trace = trace_of(job)) definition.trace = trace->call(job.steps[step].last_call);
  if (definition.enclosure && !settings.simulates_waits &&
      inherits_timeout(job, step, definition)) {
    const Duration left = job.deadline_passed ? Duration{} : end_of_deadline(job) - now.wall;
    if (left <= definition.deadline.value_or(left)) {
      definition.deadline = std::max(Duration(1), left);
      definition.enclosure->times_out = definition.enclosure->inherits_timeout = true;
    }
  }
  // Otherwise a timeout is not inherited: it reaches the children as a rollback (G4).
  if (job.definition->deadline && !job.past_pivot && !is_cleanup(definition) &&
      !has_timeout(*job.definition) && !submits_for_call(definition)) {
    const Duration left = end_of_deadline(job) - now.wall;
    if (definition.enclosure && left <= definition.deadline)
      definition.enclosure->times_out = false;
    definition.deadline = std::max(Duration(1), std::min(left, definition.deadline.value_or(left)));
  }
  return definition;
}

NewJob Engine::State::child_of(const JobDefinition& definition, const Spawn& spawn) {
  Entries first{Submitted{}};
  if (const auto& origin = spawn.definition->origin) add_resumed_entries(first, *origin);
  NewJob child{.id = next_job_id(ids, now.wall, settings.session_token),
               .tenant = definition.tenant,
               .name = definition.name,
               .head = {.word = JobWord::queued, .due = now.wall, .priority = definition.priority},
               .at = now.wall,
               .definition = encode(definition),
               .first_row = encode(first),
               .parent = definition.parent,
               .outermost = outermost_of(definition),
               .tags = tags_of(definition)};
  if (!spawn.operation.empty()) child.operation = spawn.operation;
  hold_at_gate(child, definition);
  return child;
}

/// Whether it may be undone, and is not already, the store says; the child is not in memory.
NewJob Engine::State::undo_of_child(const JobState& job, StepIndex step, const Spawn& spawn) {
  const JobId id = ids.next(now.wall);
  auto definition = std::make_shared<JobDefinition>(spawn.undo->definition);
  definition->parent = ParentLink{job.id, step, spawn.key};
  if (const auto trace = trace_of(job)) definition->trace = trace->call(job.steps[step].last_call);
  inherit_permits(*definition, job);
  if (definition->enclosure) definition->priority = job.priority;
  JobState state = fresh(id, definition);
  apply(state, JournalRow{1, now.wall, spawn.undo->first_row});
  NewJob undo{.id = id,
              .tenant = definition->tenant,
              .name = definition->name,
              .head = {.word = word_of(state), .due = now.wall, .priority = definition->priority},
              .at = now.wall,
              .definition = encode(*definition),
              .first_row = encode(spawn.undo->first_row),
              .parent = definition->parent,
              .derivation = spawn.undo->derivation,
              .outermost = outermost_of(*definition),
              .tags = tags_of(*definition)};
  hold_at_gate(undo, *definition);
  return undo;
}

std::optional<ForParent> Engine::State::for_parent(const ActiveJob& active, bool says_head) const {
  const JobState& job = active.state();
  const auto& parent = job.definition->parent;
  if (!parent) return std::nullopt;
  if (job.settled) {
    return ForParent{.parent = *parent,
                     .outcome = outcome_for_parent(job),
                     .requests_until = end_of_requests(job)};
  }
  const bool follows_turn = may_follow_parent_back(job);
  if (!says_head || (!follows_turn && active.ancestors.empty())) return std::nullopt;
  return ForParent{*parent, {}, follows_turn, active.ancestors};
}

ChildOutcome Engine::State::outcome_for_parent(const JobState& job) const {
  ChildOutcome outcome{.word = word_of(job), .settled_at = job.last_at};
  const bool undid = outcome.word == JobWord::compensated && undone_job(*job.definition);
  if (job.cause && !undid) outcome.error = job.cause->error;
  if (job.settled != SettledState::succeeded) return outcome;
  Resolution output = job_output(job, settings.limits.output_bytes_max);
  if (auto* error = std::get_if<Error>(&output)) {
    outcome.error = std::move(*error);
  } else {
    outcome.output = std::get<text::JsonText>(std::move(output));
    if (job.hidden_effect && job.definition->enclosure) outcome.error = hidden_effect_error(job);
  }
  return outcome;
}

}  // namespace stepd::engine
