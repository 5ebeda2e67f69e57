#include "host/features/jobs/render.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

#include "base/encoding/utf8.hpp"
#include "base/http/text.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/features/hints.hpp"
#include "host/features/jobs/labels/error_class.hpp"
#include "host/features/jobs/search/dtm_secrets.hpp"
#include "model/left_out.hpp"
#include "model/name_check.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"
#include "model/worker_pool.hpp"
#include "storage/key_holder.hpp"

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

/// The job whose outcome this is, when a rerun kept it.
void write_kept(JsonWriter& json, const JobState& job, StepIndex index) {
  std::string from;
  if (const auto& origin = job.definition->origin) {
    const auto kept = std::ranges::find(origin->kept, index, &engine::KeptStep::step);
    if (kept != origin->kept.end()) from = engine::to_text(kept->job);
  }
  json.member_or_null("kept_from", from);
}

void write_tags(JsonWriter& json, const std::vector<std::pair<std::string, std::string>>& tags) {
  json.key("tags");
  json.begin_object();
  for (const auto& [name, value] : tags) json.member(name, value);
  json.end_object();
}

void write_workflow(JsonWriter& json, const std::optional<engine::WorkflowLink>& workflow) {
  json.key("workflow");
  if (!workflow) return json.null();
  json.begin_object();
  json.member("name", workflow->name);
  json.member("version", workflow->version);
  json.end_object();
}

void write_admission(JsonWriter& json, const JobState& job) {
  if (!job.definition->admission) return;
  const engine::Admission& admission = *job.definition->admission;
  if (!admission.queue.empty()) json.member("queue", admission.queue);
  if (const auto start = engine::start_time_of(job)) write_time(json, "run_at", start);
  if (!admission.schedule) return;
  json.key("schedule");
  json.begin_object();
  json.member("name", admission.schedule->name);
  write_time(json, "scheduled_at", admission.schedule->scheduled_at);
  json.end_object();
}

void write_origin(JsonWriter& json, const std::optional<engine::Origin>& origin) {
  json.key("origin");
  if (!origin) return json.null();
  json.begin_object();
  json.member("kind", engine::name_of(origin->kind));
  json.member("job", engine::to_text(origin->job));
  json.member_or_null("from", origin->from);
  if (origin->resumption && origin->kind == engine::Origin::Kind::rerun)
    json.member("resumed", true);
  json.end_object();
}

void write_derived(JsonWriter& json, const std::vector<storage::DerivedLine>& derived) {
  json.key("derived");
  json.begin_array();
  for (const storage::DerivedLine& line : derived) {
    json.begin_object();
    json.member("kind", engine::name_of(line.kind));
    json.member("job", engine::to_text(line.job));
    json.end_object();
  }
  json.end_array();
}

void write_submitted(JsonWriter& json, const std::vector<storage::JobLine>& submitted) {
  json.key("submitted");
  json.begin_array();
  for (const storage::JobLine& line : submitted) {
    json.begin_object();
    json.member("id", engine::to_text(line.id));
    json.member("name", line.name);
    json.member("state", engine::name_of(line.head.word));
    json.end_object();
  }
  json.end_array();
}

/// The step's own error does not outlast its compensation, but the job's cause does (C6).
void write_job_error(JsonWriter& json, const JobState& job) {
  json.key("error");
  if (!job.cause || job.cause->kind == engine::Cause::Kind::undo) return json.null();
  const engine::Cause& cause = *job.cause;
  json.begin_object();
  json.member("code", cause.error.code);
  json.member("message", cause.error.message);
  json.member("details", cause.error.details);
  const bool is_of_step = cause.kind == engine::Cause::Kind::step_abandoned;
  json.member_or_null("step", is_of_step ? job.definition->steps.at(cause.step).id : "");
  json.end_object();
}

void write_undo(JsonWriter& json, const std::optional<JobKin::Undo>& undo) {
  json.key("undo");
  if (!undo) return json.null();
  json.begin_object();
  json.member("job", engine::to_text(undo->job));
  json.member_or_null("state", undo->state ? engine::name_of(*undo->state) : std::string_view{});
  json.end_object();
}

void write_parent(JsonWriter& json, const std::optional<engine::ParentLink>& parent) {
  json.key("parent");
  if (!parent) return json.null();
  json.begin_object();
  json.member("id", engine::to_text(parent->job));
  json.member("key", parent->key);
  json.end_object();
}

void write_message(JsonWriter& json, const std::optional<engine::MessageLink>& message) {
  json.key("message");
  if (!message) return json.null();
  json.begin_object();
  json.member_or_null("id", message->id);  // an instance of a saga is for many
  json.member_or_null("type", message->type);
  json.member("correlation", message->correlation);
  json.member("subscriber", message->subscriber);
  json.end_object();
}

/// Of all its steps together.
void write_children(JsonWriter& json, const std::vector<engine::ChildCounts>& children) {
  std::uint64_t started = 0;
  std::uint64_t settled = 0;
  std::uint64_t unsuccessful = 0;
  for (const engine::ChildCounts& counts : children) {
    started += counts.spawned;
    settled += counts.settled;
    unsuccessful += counts.unsuccessful;
  }
  json.key("children");
  if (started == 0) return json.null();
  json.begin_object();
  json.member("started", started);
  json.member("settled", settled);
  json.member("unsuccessful", unsuccessful);
  json.end_object();
}

void write_after(JsonWriter& json, const JobState& job, StepIndex index) {
  json.key("after");
  json.begin_array();
  for (const StepIndex before : job.definition->steps[index].after) {
    json.text(job.definition->steps[before].id);
  }
  json.end_array();
}

void write_step(JsonWriter& json, const JobState& job, StepIndex index, const JobKin& kin) {
  const engine::StepDefinition& definition = job.definition->steps[index];
  const StepState& step = job.steps[index];
  json.begin_object();
  json.member("id", definition.id);
  json.member("step", definition.type);  // as a job is sent
  json.member("type", definition.type);
  write_after(json, job, index);
  json.key("version");
  const engine::StepTypeSnapshot* snapshot = engine::snapshot(job, index);
  snapshot ? json.integer(snapshot->version) : json.null();
  json.member("state", engine::name_of(step.condition));
  json.member("phase", engine::name_of(step.phase));
  json.member("effect", engine::name_of(step.effect));
  json.member("attempts", step.attempts);
  json.member("calls", step.calls);
  json.member("args", without_dtm_secrets(engine::args_of(job, index), job.definition->dtm));
  json.member("output", without_dtm_secrets(step.output, job.definition->dtm));
  write_kept(json, job, index);
  write_time(json, "due", due_of(step));
  json.member_or_null("waits_for", waits_for(step));
  if (const auto label = engine::label_of(job, index); !label.empty())
    json.member("runs_on", label);
  if (const auto running = kin.running_on.find(index); running != kin.running_on.end()) {
    json.member("worker", running->second);
  } else if (step.ran_on && !engine::is_in_call(step)) {
    json.member("worker", step.ran_on->last);
  }
  const auto* parked = std::get_if<engine::Parked>(&step.condition);
  json.member_or_null("park_reason", parked ? engine::name_of(parked->reason) : std::string_view{});
  write_error(json, "error", error_of(step));
  const auto* running = std::get_if<engine::Running>(&step.condition);
  const bool may_report = running != nullptr && kin.progress != nullptr;
  if (const auto report = may_report ? kin.progress->find({job.id, running->call}) : std::nullopt) {
    json.key("progress");
    json.begin_object();
    json.member("permille", report->permille);
    json.member("note", report->note);
    json.end_object();
  }
  const auto loop = kin.loops.find(index);
  write_control_flow(json, job, index, loop == kin.loops.end() ? nullptr : &loop->second);
  json.end_object();
}

/// Until it has succeeded, a job has no output, and that is no error.
void write_output(JsonWriter& json, const JobState& job, std::size_t bytes_max) {
  engine::Resolution output = text::JsonText{};
  if (job.settled == engine::SettledState::succeeded) output = engine::job_output(job, bytes_max);
  const auto* value = std::get_if<text::JsonText>(&output);
  const auto* error = std::get_if<engine::Error>(&output);
  json.member("output", value ? *value : text::JsonText{});
  write_error(json, "output_error", error ? *error : engine::Error{});
}

void write_left(JsonWriter& json, const JobState& job) {
  json.key("left");
  json.begin_array();
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (std::holds_alternative<engine::Left>(job.steps[step].condition)) {
      json.text(job.definition->steps[step].id);
    }
  }
  json.end_array();
}

void write_listed_error(JsonWriter& json, const std::optional<ListedError>& error) {
  constexpr std::size_t message_bytes_max = 500;
  json.key("error");
  if (!error) return json.null();
  json.begin_object();
  json.member_or_null("code", error->code);
  if (const auto name = error_class(error->code, error->message); !name.empty())
    json.member("class", name);
  json.member("message", text::readable(error->message, message_bytes_max));
  json.member("truncated", error->message.size() > message_bytes_max);
  json.member_or_null("step", error->step);
  json.member_or_null("step_type", error->step_type);
  if (error->place) json.member("place", *error->place);
  json.end_object();
}

void write_read_only(JsonWriter& json, const std::optional<engine::ReadOnly>& read_only) {
  json.key("read_only");
  if (!read_only || read_only->argument.empty()) return json.boolean(read_only.has_value());
  json.begin_object();
  json.key(read_only->argument);
  json.begin_array();
  for (const std::string& value : read_only->values) json.text(value);
  json.end_array();
  json.end_object();
}

}  // namespace

void write_span(JsonWriter& json, std::string_view name, engine::Duration span) {
  json.member_or_null(name, span == engine::Duration{} ? std::string{} : to_text(span));
}

void write_policy(JsonWriter& json, std::string_view name, const engine::RetryPolicy& retry) {
  json.key(name);
  json.begin_object();
  json.key("attempts_max");
  retry.ends() ? json.integer(retry.attempts_max) : json.text("unlimited");
  json.member("initial", to_text(retry.initial));
  json.member("max", to_text(retry.max));
  json.key("multiplier");
  json.number(retry.multiplier);
  json.key("jitter");
  json.number(retry.jitter);
  json.end_object();
}

void write_time(JsonWriter& json, std::string_view name,
                const std::optional<engine::TimePoint>& time) {
  json.member_or_null(name, time ? to_text(*time) : std::string{});
}

void write_job_id(JsonWriter& json, std::string_view name,
                  const std::optional<engine::JobId>& job) {
  json.member_or_null(name, job ? engine::to_text(*job) : std::string{});
}

void write_reasons(JsonWriter& json, std::string_view name,
                   const std::vector<engine::Reason>& reasons) {
  json.key(name);
  json.begin_array();
  for (const engine::Reason& reason : reasons) {
    json.begin_object();
    json.member_or_null("step", reason.step);
    json.member("code", reason.code);
    json.member("message", with_commands(reason.message, reason.hints));
    write_time(json, "until", reason.until);
    if (reason.gives_up_at) write_time(json, "gives_up_at", reason.gives_up_at);
    if (reason.child) write_job_id(json, "child", reason.child);
    if (!reason.path.empty()) json.member("path", reason.path);
    if (!reason.path.empty()) json.member("phase", engine::name_of(reason.phase));
    write_next(json, reason.hints);
    if (reason.accepts_arguments) json.member("accept_arguments", true);
    json.end_object();
  }
  json.end_array();
}

void write_error(JsonWriter& json, std::string_view name, const engine::Error& error) {
  json.key(name);
  if (error == engine::Error{}) return json.null();
  json.begin_object();
  json.member("code", error.code);
  json.member("message", error.message);
  json.member("details", error.details);
  json.end_object();
}

std::string job_json(const JobState& job, engine::JobWord state, const JobKin& kin,
                     std::size_t output_bytes_max) {
  const engine::JobDefinition& definition = *job.definition;
  std::string text;
  JsonWriter json(text);
  json.begin_object();
  json.member("id", engine::to_text(job.id));
  json.member("name", definition.name);
  // A job from `flow.submit` may have an internal key (H8).
  const bool has_own_key = !kin.imported_at && !definition.key.starts_with("\x1fsubmit/");
  json.member_or_null("key", has_own_key ? definition.key : std::string_view());
  json.member("tenant", definition.tenant);
  json.member_or_null("submitted_by", definition.submitter);
  json.member("state", engine::name_of(state));
  json.member_or_null("reason", reason_of(job));
  write_job_error(json, job);
  if (job.ending && !job.settled) json.member("settles_as", engine::name_of(job.ending->state));
  if (job.quarantine) json.member("quarantine", *job.quarantine);
  const bool is_flagged = kin.flagged || kin.trouble || job.quarantine ||
                          std::ranges::any_of(job.steps, engine::wants_attention);
  json.member("attention", is_flagged && !kin.imported_at);
  if (kin.trouble) write_trouble(json, *kin.trouble);
  write_tags(json, engine::named_tags(definition));
  write_time(json, "imported_at", kin.imported_at);
  write_time(json, "created_at", engine::created_at(job.id));
  write_time(json, "settled_at", job.settled ? std::optional(job.last_at) : std::nullopt);
  write_time(json, "deadline", engine::deadline_of(job));
  json.member("past_pivot", job.ending ? job.ending->past_pivot : job.past_pivot);
  json.member("priority", job.priority);
  json.member("pin", engine::name_of(definition.pin));
  write_workflow(json, definition.workflow);
  write_admission(json, job);
  if (definition.first_id != engine::JobId{}) {
    json.member("first_id", engine::to_text(definition.first_id));
  }
  write_origin(json, definition.origin);
  write_derived(json, kin.derived);
  write_undo(json, kin.undo);
  write_parent(json, definition.parent);
  write_body_of(json, definition, kin.parent_step);
  write_message(json, definition.message);
  write_children(json, kin.children);
  if (!kin.submitted.empty()) write_submitted(json, kin.submitted);
  if (!kin.values.empty()) json.member("values", kin.values);
  json.member("args", without_dtm_secrets(definition.args, definition.dtm));
  write_output(json, job, output_bytes_max);
  write_left(json, job);
  json.key("steps");
  json.begin_array();
  for (StepIndex step = 0; step < job.steps.size(); ++step) write_step(json, job, step, kin);
  json.end_array();
  json.end_object();
  return text;
}

void write_line(JsonWriter& json, const ListedJob& job) {
  const storage::JobLine& line = job.line;
  json.begin_object();
  json.member("id", engine::to_text(line.id));
  json.member("name", line.name);
  // The key of a firing is internal (S1).
  json.member_or_null("key", engine::is_printable(line.key) ? line.key : std::string_view());
  json.member("tenant", line.tenant);
  json.member("state", engine::name_of(line.head.word));
  json.member("attention", line.head.attention);
  json.member("priority", line.head.priority);
  write_time(json, "created_at", engine::created_at(line.id));
  write_time(json, "due", line.head.due);
  json.member_or_null("needs", engine::needed_type(line.head.needs));
  json.member_or_null("waits_for", job.waits_for);
  json.member_or_null("waits_code", job.waits_code);
  json.member_or_null("park_reason", job.park_reason);
  write_listed_error(json, job.error);
  write_time(json, "settled_at", line.head.settled_at);
  json.member("body", line.is_body);
  if (job.tags) write_tags(json, *job.tags);
  if (!job.summary.empty()) {
    json.member("summary", job.summary);
    json.member_or_null("instance", job.instance);
    json.member("generated_key", storage::is_generated_key(line.key));
  }
  json.key("rerun");
  if (job.rerun) {
    json.begin_object();
    json.member("job", engine::to_text(job.rerun->job));
    json.member_or_null("state",
                        job.rerun->word ? engine::name_of(*job.rerun->word) : std::string_view{});
    json.end_object();
  } else {
    json.null();
  }
  json.end_object();
}

void write_child(JsonWriter& json, const storage::ChildLine& line, const StepIds& steps) {
  json.begin_object();
  json.member_or_null("step", steps.id_of(line.step));
  json.member("key", line.key);
  write_operation(json, line);
  json.member("id", engine::to_text(line.job));
  json.member_or_null("state",
                      line.outcome ? engine::name_of(line.outcome->word) : std::string_view{});
  json.member_or_null("word", line.word ? engine::name_of(*line.word) : std::string_view{});
  json.member("output", line.outcome ? line.outcome->output : text::JsonText{});
  write_error(json, "error", line.outcome ? line.outcome->error : engine::Error{});
  write_time(json, "settled_at", line.outcome ? line.outcome->settled_at : std::nullopt);
  json.end_object();
}

void write_step_type(JsonWriter& json, const engine::StepType& type, Detail detail,
                     const engine::PolicyDefaults& defaults) {
  json.begin_object();
  json.member("type", type.name);
  json.member("version", type.version);
  json.member("kind", engine::name_of(type.kind));
  json.member_or_null("title", type.title);
  json.member("plugin", type.plugin);
  if (type.is_function) json.member("workflow_function", true);
  if (type.elsewhere) json.member("elsewhere", true);
  if (type.is_of_workers()) json.member("workers", type.pool == engine::PoolState::serving);
  if (detail == Detail::whole) {
    json.member_or_null("description", type.description);
    json.member("args_schema", type.args_schema);
    json.member("output_schema", type.output_schema);
    const engine::StepTypeSnapshot in_force = engine::snapshot_of(type, {}, defaults);
    write_policy(json, "retry", in_force.retry);
    write_policy(json, "compensate_retry", in_force.compensate_retry);
    write_span(json, "timeout", type.timeout);
    write_span(json, "heartbeat", type.heartbeat);
    write_span(json, "compensate_timeout", type.compensate_timeout);
    if (type.connector) write_span(json, "request_timeout", type.connector->timeout);
    if (type.outage != engine::Duration{}) write_span(json, "outage", type.outage);
    json.member("probe", type.offers_probe);
    json.member("not_repeatable", type.not_repeatable);
    write_read_only(json, type.read_only);
    json.member("message_saga", type.message_saga);
  }
  json.end_object();
}

std::string to_text(engine::ModuleHash hash) {
  std::array<char, 17> text{};
  std::snprintf(text.data(), text.size(), "%016llx", static_cast<unsigned long long>(hash.value));
  return {text.data(), 16};
}

}  // namespace stepd::http
