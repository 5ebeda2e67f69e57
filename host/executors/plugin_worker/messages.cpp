#include "host/executors/plugin_worker/messages.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/executors/workers/memo_json.hpp"
#include "model/names.hpp"
#include "model/worker_pool.hpp"

namespace stepd::plugin_worker {
namespace {

using engine::OutcomeKind;
using engine::Phase;
using std::chrono::milliseconds;

std::int64_t whole_ms(engine::Duration span) {
  return std::chrono::ceil<milliseconds>(span).count();
}

boost::json::object describe(const engine::RetryOverrides& retry) {
  boost::json::object policy;
  if (retry.attempts_max) policy["attempts_max"] = *retry.attempts_max;
  if (retry.initial) policy["initial_ms"] = whole_ms(*retry.initial);
  if (retry.max) policy["max_ms"] = whole_ms(*retry.max);
  if (retry.multiplier) policy["multiplier"] = *retry.multiplier;
  if (retry.jitter) policy["jitter"] = *retry.jitter;
  return policy;
}

boost::json::object describe(const engine::StepType& type) {
  boost::json::object fields{{"version", type.version},
                             {"accepts_from", type.accepts_from},
                             {"title", type.title},
                             {"description", type.description},
                             {"compensate", type.kind == engine::StepKind::saga},
                             {"probe", type.offers_probe},
                             {"not_repeatable", type.not_repeatable},
                             {"workflow", type.is_function},
                             {"retry", describe(type.retry)},
                             {"compensate_retry", describe(type.compensate_retry)},
                             {"timeout_ms", whole_ms(type.timeout)},
                             {"compensate_timeout_ms", whole_ms(type.compensate_timeout)}};
  if (type.declared) fields["settings"] = text::value_of(type.declared->settings.view());
  if (type.heartbeat.count() != 0) fields["heartbeat_ms"] = whole_ms(type.heartbeat);
  if (type.outage.count() != 0) fields["outage_ms"] = whole_ms(type.outage);
  if (!type.args_schema.empty()) fields["args_schema"] = type.args_schema.value();
  if (!type.output_schema.empty()) fields["output_schema"] = type.output_schema.value();
  if (type.read_only && type.read_only->argument.empty()) {
    fields["read_only"] = true;
  } else if (type.read_only) {
    const auto& [argument, values] = *type.read_only;
    fields["read_only"].emplace_object()[argument] =
        boost::json::array(values.begin(), values.end());
  }
  return fields;
}

text::JsonText json_field(const workers::Message& message, std::string_view name) {
  return text::JsonText(std::string(message.json(name)));
}

engine::CallRequest read_request(const workers::Message& message) {
  const auto count = [&message](std::string_view name, std::int64_t otherwise) {
    return static_cast<std::uint32_t>(message.integer(name).value_or(otherwise));
  };
  const auto job = [&message](std::string_view name) {
    return engine::parse_job_id(message.string(name)).value_or(engine::JobId{});
  };
  engine::CallRequest request;
  request.id = {job("job"), message.required("job_call")};
  request.outermost = job("outermost_job");
  request.first_job = job("first_job");
  request.epoch.value = message.integer("fencing_token").value_or(0);
  request.tenant = message.string("tenant");
  request.job_name = message.string("job_name");
  request.step = message.string("step");
  request.step_index = count("step_index", 0);
  request.type = message.string("step_type");
  request.version = count("version", 1);
  if (const std::string phase = message.string("phase"); phase != "execute") {
    request.phase = phase == "probe" ? Phase::probe : Phase::compensate;
  }
  request.attempt = count("attempt", 1);
  request.attempts_max = count("attempts_max", 0);
  request.outcome_unknown = message.flag("outcome_unknown");
  request.quick = message.flag("quick");
  request.is_suspect = message.flag("isolated");
  request.args = json_field(message, "args");
  request.own_output = json_field(message, "output");
  request.turn = json_field(message, "workflow");
  request.is_function = !request.turn.empty();
  const std::string key = message.string("execute_key");
  request.key_root = key.substr(0, key.rfind('/', key.rfind('/') - 1));
  request.step_timeout = milliseconds(message.integer("step_timeout_ms").value_or(0));
  request.heartbeat = milliseconds(message.integer("heartbeat_ms").value_or(0));
  if (const auto left = message.integer("time_left_ms")) {
    request.timeout = milliseconds(std::max<std::int64_t>(*left, 1));
  }
  if (const auto at = message.integer("deadline_unix_ms"))
    request.deadline.emplace(milliseconds(*at));
  request.trace = engine::parse_traceparent(message.string("traceparent"));
  if (request.trace) request.trace->state = message.string("tracestate");
  if (const auto at = message.integer("message_unix_ms")) {
    request.letter = engine::Letter{.id = message.string("message_id"),
                                    .type = message.string("message_type"),
                                    .correlation = message.string("correlation"),
                                    .at = engine::TimePoint(milliseconds(*at)),
                                    .headers = json_field(message, "message_headers")};
  }
  return request;
}

std::string published_list(const std::vector<engine::Publish>& messages) {
  std::string list;
  for (const engine::Publish& each : messages) {
    list += list.empty() ? '[' : ',';
    // The plugin's process has checked that the type is a word, which needs no escapes.
    list += workers::MessageWriter(each.type)
                .string("name", each.name)
                .string("id", each.id)
                .string("correlation", each.correlation)
                .string("to", each.to)
                .json("body", each.body.view())
                .json("headers", each.headers.view())
                .take();
  }
  return list.empty() ? list : list + ']';
}

std::string submitted_list(const std::vector<text::JsonText>& jobs) {
  std::string list;
  for (const text::JsonText& job : jobs) list.append(list.empty() ? "[" : ",") += job.view();
  return list.empty() ? list : list + ']';
}

std::string_view outcome_word(const Call& call, const engine::Outcome& outcome) {
  const OutcomeKind kind = outcome.kind;
  const bool has_only_stopped = kind == OutcomeKind::cancelled || kind == OutcomeKind::retry ||
                                kind == OutcomeKind::effect_unknown ||
                                kind == OutcomeKind::interrupted;
  if (has_only_stopped && call.stop.stop_requested()) {
    if (!call.is_stopped_by_host) return "interrupted";
    if (outcome.error.code == "killed") return "killed";
  }
  return outcome.is_suspect ? "suspect" : engine::name_of(kind);
}

std::optional<engine::Duration> delay_after(const engine::Outcome& outcome) {
  if (!outcome.wait || !outcome.wait->due) return outcome.retry_after;
  const engine::Due& due = *outcome.wait->due;
  if (due.span.count() != 0) return due.span;
  return std::max(due.at - runtime::SystemClock().now().wall, engine::Duration{});
}

}  // namespace

std::string describe(const Steps& steps, const Connectors& connectors) {
  boost::json::object described;
  for (const auto& [name, step] : steps) {
    boost::json::object fields = describe(step->type);
    if (const auto found = connectors.find(name); found != connectors.end()) {
      fields["request_timeout_ms"] = whole_ms(found->second.timeout);
      fields["has_barrier"] = found->second.has_barrier;
    }
    described[name] = std::move(fields);
  }
  return text::text_of(described);
}

SharedCall read_call(const workers::Message& message, const Steps& steps) {
  auto call = std::make_shared<Call>();
  call->number = message.required("call");
  call->ticket = message.string("ticket");
  call->request = read_request(message);
  call->request.worker_lease = milliseconds(message.integer("lease_ms").value_or(0));
  const auto step = steps.find(call->request.type);
  if (step == steps.end()) workers::reject_field("step_type", "a type of this worker");
  call->step = step->second;
  call->request.module = call->step->type.module;
  const auto add_checkpoint = [&](std::string_view name, Phase phase) {
    const std::string_view json = message.json(name);
    if (!json.empty()) call->records.push_back({.phase = phase, .bytes = std::string(json)});
  };
  add_checkpoint("checkpoint", call->request.phase);
  add_checkpoint("execute_checkpoint", Phase::execute);
  text::JsonCursor memos(message.json_unless_null("memos"));
  for (memos.open(); memos.more();) call->records.push_back(workers::read_memo(memos.take()));
  call->request.has_blobs = !call->records.empty();
  call->files = message.string("files");
  call->files_user = message.integer("files_user");
  return call;
}

std::string pending_list(const engine::PendingSends& sends) {
  if (sends.end() == sends.after) return {};
  workers::MessageWriter batch("batch");
  batch.integer("after", sends.after).json("jobs", submitted_list(sends.jobs));
  return '[' + batch.json("messages", published_list(sends.messages)).take() + ']';
}

std::string result_message(const Call& call, engine::Outcome outcome) {
  const std::string_view word = outcome_word(call, outcome);
  workers::MessageWriter result("result");
  result.integer("call", call.number).string("outcome", word);
  if (word == "interrupted") {
    if (outcome.kind == OutcomeKind::interrupted) result.string("message", outcome.error.message);
    return result.take();
  }
  if (const engine::Error& error = outcome.error; !error.code.empty()) {
    const bool is_unfit = outcome.kind == OutcomeKind::not_started;
    result.string("code", is_unfit ? engine::pool_unfit_code : error.code)
        .string("message", error.message)
        .json("details", error.details.view());
    if (is_unfit && error.code == engine::bad_input_code) result.flag("bad_input", true);
  }
  if (outcome.no_effect) result.flag("no_effect", true);
  if (const auto delay = delay_after(outcome)) result.integer("after_ms", whole_ms(*delay));
  if (outcome.used.ran) result.integer("duration_us", outcome.used.ran->count());
  if (outcome.checkpoint) result.json("checkpoint", *outcome.checkpoint);
  // A worker's call has no other children than those that submit its jobs.
  engine::PendingSends sends = engine::take_sends(outcome, call.sends);
  if (outcome.kind == OutcomeKind::suspended) {
    result.json("pending", pending_list(sends));
  } else {
    result.json("jobs", submitted_list(sends.jobs));
    outcome.messages.append_range(sends.messages);
  }
  return result.json("output", outcome.output.view())
      .json("workflow", outcome.turn.view())
      .json("messages", published_list(outcome.messages))
      .take();
}

}  // namespace stepd::plugin_worker
