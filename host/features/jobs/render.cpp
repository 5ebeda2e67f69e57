#include "host/features/jobs/render.hpp"

#include <array>
#include <cstdio>

#include "base/http/text.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/definition/validate.hpp"
#include "host/features/hints.hpp"
#include "model/names.hpp"
#include "model/worker_pool.hpp"

namespace stepd::http {
namespace {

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
