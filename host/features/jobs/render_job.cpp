#include <algorithm>

#include "base/http/text.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/jobs/search/dtm_secrets.hpp"
#include "model/function_instance.hpp"
#include "model/job_key.hpp"
#include "model/left_out.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"

namespace stepd::http {
namespace {

using engine::JobState;
using engine::StepIndex;
using engine::StepState;

/// Why the job is not on its plain way forward; empty while it is.
std::string reason_of(const JobState& job) {
  if (job.cause) return engine::in_words(job, *job.cause);
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    const auto* parked = std::get_if<engine::Parked>(&job.steps[step].condition);
    if (!parked) continue;
    const std::string why = engine::in_words(parked->error);
    return "step " + job.definition->steps[step].id + " is parked" +
           (why.empty() ? "" : ": " + why);
  }
  return {};
}

std::optional<engine::TimePoint> due_of(const StepState& step) {
  if (const auto* retrying = std::get_if<engine::Retrying>(&step.condition)) {
    return retrying->due.at;
  }
  if (const auto* suspended = std::get_if<engine::Suspended>(&step.condition)) {
    return suspended->wait.due ? std::optional(suspended->wait.due->at) : std::nullopt;
  }
  return std::nullopt;
}

/// The event's key, or the name of the sleep.
std::string_view waits_for(const StepState& step) {
  const auto* suspended = std::get_if<engine::Suspended>(&step.condition);
  return suspended ? std::string_view(suspended->wait.key) : std::string_view{};
}

/// What a step that succeeded stumbled over before is the journal's business.
engine::Error error_of(const StepState& step) {
  if (std::holds_alternative<engine::Succeeded>(step.condition)) {
    return step.is_output_left_out ? engine::output_left_out() : engine::Error{};
  }
  if (std::holds_alternative<engine::Skipped>(step.condition)) return {};
  if (const auto* parked = std::get_if<engine::Parked>(&step.condition)) {
    if (parked->error != engine::Error{}) return parked->error;
  }
  if (const auto* abandoned = std::get_if<engine::Abandoned>(&step.condition)) {
    if (abandoned->error != engine::Error{}) return abandoned->error;
  }
  return step.last_error;
}

/// Returns the job whose outcome this is, if a rerun has kept it.
std::optional<engine::JobId> kept_from(const JobState& job, StepIndex index) {
  const auto& origin = job.definition->origin;
  if (!origin) return std::nullopt;
  const auto kept = std::ranges::find(origin->kept, index, &engine::KeptStep::step);
  return kept == origin->kept.end() ? std::nullopt : std::optional(kept->job);
}

/// Adds what the step's call has to show: its worker and its progress.
void add_call(api::Step& shown, const JobState& job, StepIndex index, const JobKin& kin) {
  const StepState& step = job.steps[index];
  if (const auto worker = kin.running_on.find(index); worker != kin.running_on.end()) {
    shown.worker = worker->second;
  } else if (step.ran_on && !engine::is_in_call(step)) {
    shown.worker = step.ran_on->last;
  }
  const auto* running = std::get_if<engine::Running>(&step.condition);
  if (running == nullptr || kin.progress == nullptr) return;
  if (const auto report = kin.progress->find({job.id, running->call})) {
    shown.progress = {.permille = report->permille, .note = report->note};
  }
}

api::Step shown_step(const JobState& job, StepIndex index, const JobKin& kin) {
  const engine::StepDefinition& definition = job.definition->steps[index];
  const StepState& step = job.steps[index];
  const auto* parked = std::get_if<engine::Parked>(&step.condition);
  api::Step shown{
      .id = definition.id,
      .step = definition.type,
      .type = definition.type,
      .after = ids_of_steps(*job.definition, definition.after),
      .state = std::string(engine::name_of(step.condition)),
      .phase = std::string(engine::name_of(step.phase)),
      .effect = std::string(engine::name_of(step.effect)),
      .attempts = step.attempts,
      .calls = step.calls,
      .args = without_dtm_secrets(engine::args_of(job, index), job.definition->dtm),
      .output = without_dtm_secrets(step.output, job.definition->dtm),
      .kept_from = maybe_text(kept_from(job, index)),
      .due = maybe_text(due_of(step)),
      .waits_for = unless_empty(waits_for(step)),
      .runs_on = unless_empty(engine::label_of(job, index)),
      .park_reason = unless_empty(parked ? engine::name_of(parked->reason) : ""),
      .error = error_field(error_of(step)),
      .condition = condition_field(definition, step.choice),
      .finally = if_true(definition.is_finally),
      .compensate = compensate_field(definition, outline_of),
      .flow = flow_field(definition, outline_of),
      .workflow_function = if_true(engine::is_function(job, index)),
      .compensated_in_doubt = if_true(engine::is_compensated_in_doubt(step)),
  };
  if (const auto* snapshot = engine::snapshot(job, index)) shown.version = snapshot->version;
  add_call(shown, job, index, kin);
  const auto loop = kin.loops.find(index);
  if (loop != kin.loops.end() && engine::branch_in(job, index).racers.empty()) {
    shown.iterations = loop->second.field();
  }
  return shown;
}

/// The step's own error does not outlast its compensation, but the job's cause does (C6).
std::optional<api::JobError> error_of_job(const JobState& job) {
  if (!job.cause || job.cause->kind == engine::Cause::Kind::undo) return std::nullopt;
  const engine::Cause& cause = *job.cause;
  api::JobError error{cause.error.code, cause.error.message, cause.error.details};
  if (cause.kind == engine::Cause::Kind::step_abandoned) {
    error.step = job.definition->steps.at(cause.step).id;
  }
  return error;
}

/// Counts the children of all steps together.
std::optional<api::JobChildren> children_field(const std::vector<engine::ChildCounts>& children) {
  api::JobChildren sum;
  for (const engine::ChildCounts& counts : children) {
    sum.started.value += counts.spawned;
    sum.settled.value += counts.settled;
    sum.unsuccessful.value += counts.unsuccessful;
  }
  return sum.started == 0 ? std::nullopt : std::optional(sum);
}

/// Adds where the job comes from, and what has admitted it.
void add_sources(api::Job& shown, const JobState& job) {
  const engine::JobDefinition& definition = *job.definition;
  auto& workflow = shown.workflow.emplace();
  if (const auto& link = definition.workflow) workflow = {link->name, link->version};
  if (const auto& admission = definition.admission) {
    shown.queue = unless_empty(admission->queue);
    shown.run_at = maybe_text(engine::start_time_of(job));
    if (const auto& schedule = admission->schedule) {
      shown.schedule = {.name = schedule->name, .scheduled_at = to_text(schedule->scheduled_at)};
    }
  }
  if (definition.first_id != engine::JobId{}) shown.first_id = engine::to_text(definition.first_id);
  if (const auto& origin = definition.origin) {
    shown.origin = {
        .kind = std::string(engine::name_of(origin->kind)),
        .job = engine::to_text(origin->job),
        .from = unless_empty(origin->from),
        .resumed = if_true(origin->resumption && origin->kind == engine::Origin::Kind::rerun)};
  }
  if (const auto& parent = definition.parent) {
    shown.parent = {.id = engine::to_text(parent->job), .key = parent->key};
  }
  if (const auto& message = definition.message) {
    shown.message = {.id = unless_empty(message->id),
                     .type = unless_empty(message->type),
                     .correlation = message->correlation,
                     .subscriber = message->subscriber};
    if (message->request) {
      shown.message->instance_of = engine::class_of_method(message->subscriber);
    } else if (message->instance || message->is_function_instance) {
      shown.message->instance_of = message->subscriber;
    }
  }
}

/// Adds the other jobs that it has led to.
void add_offspring(api::Job& shown, const JobKin& kin) {
  if (const auto& trouble = kin.trouble) {
    shown.trouble = {.job = engine::to_text(trouble->job),
                     .path = unless_empty(trouble->path),
                     .step_type = unless_empty(trouble->step_type),
                     .park_reason = unless_empty(trouble->park_reason),
                     .error = error_field(trouble->error)};
  }
  for (const storage::DerivedLine& line : kin.derived) {
    shown.derived.push_back({std::string(engine::name_of(line.kind)), engine::to_text(line.job)});
  }
  if (const auto& undo = kin.undo) {
    shown.undo = {.job = engine::to_text(undo->job), .state = state_field(undo->state)};
  }
  shown.children = children_field(kin.children);
  if (kin.submitted.empty()) return;
  auto& submitted = shown.submitted.emplace();
  for (const storage::JobLine& line : kin.submitted) {
    submitted.push_back({.id = engine::to_text(line.id),
                         .name = line.name,
                         .state = std::string(engine::name_of(line.head.word))});
  }
}

/// Until it has succeeded, a job has no output, and that is no error.
void add_output(api::Job& shown, const JobState& job, std::size_t bytes_max) {
  if (job.settled != engine::SettledState::succeeded) return;
  const engine::Resolution output = engine::job_output(job, bytes_max);
  if (const auto* value = std::get_if<text::JsonText>(&output)) shown.output = *value;
  if (const auto* error = std::get_if<engine::Error>(&output)) {
    shown.output_error = error_field(*error);
  }
}

}  // namespace

std::optional<std::string> state_field(std::optional<engine::JobWord> state) {
  return unless_empty(state ? engine::name_of(*state) : "");
}

std::vector<std::string> ids_of_steps(const engine::JobDefinition& job,
                                      const std::vector<StepIndex>& steps) {
  std::vector<std::string> ids;
  ids.reserve(steps.size());
  for (const StepIndex step : steps) ids.push_back(job.steps[step].id);
  return ids;
}

api::Job shown_job(const JobState& job, engine::JobWord state, const JobKin& kin,
                   std::size_t output_bytes_max) {
  const engine::JobDefinition& definition = *job.definition;
  const bool has_own_key = !kin.imported_at && !engine::is_key_of_function_submit(definition.key);
  const bool is_flagged = kin.flagged || kin.trouble || job.quarantine ||
                          std::ranges::any_of(job.steps, engine::wants_attention);
  api::Job shown{
      .id = engine::to_text(job.id),
      .name = definition.name,
      .key = has_own_key ? unless_empty(definition.key) : std::nullopt,
      .tenant = definition.tenant,
      .submitted_by = unless_empty(definition.submitter),
      .state = std::string(engine::name_of(state)),
      .reason = unless_empty(reason_of(job)),
      .error = error_of_job(job),
      .attention = is_flagged && !kin.imported_at,
      .tags = engine::named_tags(definition),
      .imported_at = maybe_text(kin.imported_at),
      .created_at = to_text(engine::created_at(job.id)),
      .deadline = maybe_text(engine::deadline_of(job)),
      .past_pivot = job.ending ? job.ending->past_pivot : job.past_pivot,
      .priority = job.priority,
      .pin = std::string(engine::name_of(definition.pin)),
      .body_of = body_of_field(definition, kin.parent_step),
      .values = kin.values,
      .args = without_dtm_secrets(definition.args, definition.dtm),
  };
  if (job.ending && !job.settled) shown.settles_as = engine::name_of(job.ending->state);
  if (job.quarantine) shown.quarantine = *job.quarantine;
  if (job.settled) shown.settled_at = to_text(job.last_at);
  add_sources(shown, job);
  add_offspring(shown, kin);
  add_output(shown, job, output_bytes_max);
  shown.steps.reserve(job.steps.size());
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    shown.steps.push_back(shown_step(job, step, kin));
    if (std::holds_alternative<engine::Left>(job.steps[step].condition)) {
      shown.left.push_back(definition.steps[step].id);
    }
  }
  return shown;
}

}  // namespace stepd::http
