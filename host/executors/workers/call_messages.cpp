#include "host/executors/workers/call_messages.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <limits>
#include <utility>
#include <vector>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/call/borrowed.hpp"
#include "host/core/call/call_answer.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/call/message_functions.hpp"
#include "model/name_check.hpp"
#include "model/names.hpp"
#include "model/submit_child.hpp"
#include "model/worker_pool.hpp"

namespace stepd::workers {
namespace {

using engine::OutcomeKind;
using engine::Phase;
using std::chrono::milliseconds;

constexpr std::int64_t suspension_ms_default = 1000;
constexpr std::size_t sends_depth_max = 1003;  // Each job is checked against the configured limit.

/// Workers share these outcomes with plugins.
constexpr std::array<std::pair<std::string_view, stepd_outcome>, 7> unsuccessful_answers{
    {{"retry", STEPD_RETRY},
     {"refused", STEPD_REFUSED},
     {"failed", STEPD_FAILED},
     {"suspended", STEPD_SUSPENDED},
     {"effect_unknown", STEPD_EFFECT_UNKNOWN},
     {"cancelled", STEPD_CANCELLED},
     {"no_effect", STEPD_NO_EFFECT}}};

engine::Publish read_publish(const Message& message, const engine::Limits& limits) {
  const std::string_view body = message.json_unless_null("body");
  engine::Publish wish;
  wish.name = message.string("name");
  wish.to = message.string("to");
  wish.id = message.string("id");
  wish.type = message.string("type");
  wish.correlation = message.string("correlation");
  wish.body = text::JsonText(std::string(body.empty() ? "{}" : body));
  wish.headers = text::JsonText(std::string(message.json_unless_null("headers")));
  if (const auto fault = plugin::fault_of(wish, limits)) {
    throw BadMessage("a message cannot be published: " + *fault);
  }
  return wish;
}

/// Each child checks its own job, so that a refusal does not repeat the call (H8). `jobs` is a
/// list, whose children are named by position, or an object that has their names.
std::vector<engine::Spawn> read_submits(std::string_view jobs, const engine::CallRequest& request,
                                        const engine::Limits& limits) {
  constexpr std::size_t name_bytes_max = 150;
  const std::size_t bytes_max = limits.args_bytes_max + plugin::call_limits::published_bytes_max;
  std::vector<engine::Spawn> children;
  text::JsonCursor cursor(jobs);
  for (cursor.open(); cursor.more();) {
    if (request.phase == Phase::probe || request.is_function) {
      throw BadMessage("only a step or its compensation can submit jobs");
    }
    std::string key(engine::name_of(request.phase));
    if (jobs.starts_with('[')) {
      key = engine::submit_key(request.phase, children.size() + 1);
    } else {
      const std::string name = text::unquoted(cursor.key());
      if (name.empty() || name.size() > name_bytes_max || !engine::is_printable(name)) {
        reject_field("jobs", "named with 1 to 150 bytes, without control characters");
      }
      key.append("/submit:").append(name);
    }
    const std::string_view job = cursor.take();
    if (!job.starts_with('{') || children.size() == submitted_jobs_max || jobs.size() > bytes_max) {
      reject_field("jobs", "at most " + std::to_string(submitted_jobs_max) + " objects of " +
                               std::to_string(bytes_max >> 20U) + " MiB together");
    }
    if (const auto fault = text::find_fault(job, limits.json_depth_max)) {
      throw BadMessage("a job cannot be submitted: " + fault->message);
    }
    children.push_back({.key = std::move(key), .definition = engine::submit_child(request, job)});
  }
  return children;
}

/// Returns an outcome if a function's answer is unusable. Like any bug of one, that is retried
/// (H4).
std::optional<engine::Outcome> take_turn(plugin::CallAnswer& answer, const Message& result,
                                         const engine::CallRequest& request) {
  const std::string_view turn = request.is_function ? result.json_unless_null("workflow") : "";
  if (turn.empty() || answer.set_turn(plugin::lend(turn)) == STEPD_OK) return std::nullopt;
  const auto fault = text::find_fault(turn, plugin::call_limits::turn_depth_max);
  const std::string fact = fault ? fault->message
                                 : "they must be an object of at most " +
                                       std::to_string(plugin::call_limits::turn_bytes_max >> 20U) +
                                       " MiB";
  return engine::Outcome{.kind = OutcomeKind::retry,
                         .error = {.code = "bad_operation",
                                   .message = "the function's operations cannot be recorded: " +
                                              fact + "; correct their arguments"}};
}

/// Returns an outcome if the step must not publish (M18).
std::optional<engine::Outcome> take_messages(plugin::CallAnswer& answer, const Message& result,
                                             const engine::CallRequest& request,
                                             const engine::Limits& limits) {
  const std::string_view messages = result.json_unless_null("messages");
  if (!messages.empty() && !messages.starts_with('[')) reject_field("messages", "a list");
  text::JsonCursor cursor(messages);
  for (cursor.open(); cursor.more();) {
    if (request.phase == Phase::probe) throw BadMessage("a probe cannot publish messages");
    if (plugin::ends_chain(request)) {
      return engine::Outcome{
          .kind = OutcomeKind::failed,
          .error = {"bad_message", "the step's message would extend a chain of " +
                                       std::to_string(engine::message_limits::chain_max) +
                                       " messages; retry the parked job to allow as many more"}};
    }
    if (answer.add_message(read_publish(Message(cursor.take()), limits)) != STEPD_OK) {
      reject_field("messages", "at most " + std::to_string(engine::message_limits::published_max) +
                                   " messages of 16 MiB together");
    }
  }
  return std::nullopt;
}

engine::Outcome read_success(const Message& result, const engine::CallRequest& request,
                             const engine::Limits& limits) {
  plugin::CallAnswer answer(request.phase, false, limits);
  const std::string_view output = result.json("output");
  // The answer remembers a bad output, and ignores that of a compensation.
  static_cast<void>(answer.set_output(plugin::lend(output.empty() ? "null" : output)));
  if (auto bug = take_turn(answer, result, request)) return *std::move(bug);
  if (auto failure = take_messages(answer, result, request, limits)) return *std::move(failure);
  engine::Outcome outcome = std::move(answer).outcome(STEPD_SUCCEEDED, request.type);
  const std::string_view jobs = result.json_unless_null("jobs");
  if (!jobs.empty() && outcome.kind == OutcomeKind::succeeded) {
    if (!jobs.starts_with('[')) reject_field("jobs", "a list");
    outcome.spawns = read_submits(jobs, request, limits);
  }
  return outcome;
}

engine::Outcome bad_sends(const BadMessage& error) {
  return {.kind = OutcomeKind::bad_answer,
          .error = {"bad_checkpoint",
                    "what the step sends with its checkpoint cannot be recorded: " +
                        text::readable(error.what(), plugin::call_limits::note_bytes_max) +
                        "; correct the step"}};
}

/// Reads the outcomes that only workers have. `message` is used if the result has none.
engine::Outcome own_outcome(OutcomeKind kind, const Message& result, std::string_view message) {
  engine::Error error{
      text::readable(result.string("code"), plugin::call_limits::code_bytes_max),
      text::readable(result.string("message"), plugin::call_limits::message_bytes_max)};
  if (error.code.empty()) error.code = engine::name_of(kind);
  if (error.message.empty()) error.message = message;
  return {.kind = kind, .error = std::move(error)};
}

engine::Outcome read_failure(stepd_outcome said, const Message& result,
                             const engine::CallRequest& request, const engine::Limits& limits,
                             engine::TimePoint now) {
  const auto after = result.integer("after_ms", 0, plugin::call_limits::span_ms_max);
  const std::string code = result.string("code");
  const std::string message = result.string("message");
  stepd_error error{};
  error.struct_size = sizeof error;
  error.code = plugin::lend(code);
  error.message = plugin::lend(message);
  error.details_json = plugin::lend(result.json_unless_null("details"));
  error.retry_after_ms = after.value_or(-1);
  error.no_effect = result.flag("no_effect") ? 1 : 0;

  plugin::CallAnswer answer(request.phase, false, limits);
  // Details that cannot be recorded are dropped, and the rest of the error is kept.
  if (!code.empty() || !message.empty() || error.details_json.len != 0 || after ||
      error.no_effect != 0) {
    static_cast<void>(answer.set_error(&error));
  }
  if (auto bug = take_turn(answer, result, request)) return *std::move(bug);
  const milliseconds span(after.value_or(suspension_ms_default));
  if (said == STEPD_SUSPENDED) {
    static_cast<void>(answer.set_wait({now + span, span}));
    if (auto failure = take_messages(answer, result, request, limits)) return *std::move(failure);
  }
  // A probe is repeated until it knows.
  if (request.phase == Phase::probe && (said == STEPD_REFUSED || said == STEPD_FAILED)) {
    said = STEPD_EFFECT_UNKNOWN;
  }
  return std::move(answer).outcome(said, request.type);
}

void add_time_limits(MessageWriter& call, const engine::CallRequest& request,
                     engine::TimePoint now) {
  if (request.worker_lease.count() > 0)
    call.integer("lease_ms", request.worker_lease / milliseconds(1));
  engine::Duration left = request.timeout.count() > 0 ? request.timeout : engine::Duration::max();
  if (request.deadline) left = std::clamp(*request.deadline - now, engine::Duration{}, left);
  if (left != engine::Duration::max()) call.integer("time_left_ms", left / milliseconds(1));
  if (request.heartbeat.count() > 0) {
    call.integer("heartbeat_ms", std::chrono::ceil<milliseconds>(request.heartbeat).count());
  }
}

/// Adds what a plugin can read of its call, beyond what other workers get (U14).
void add_plugin_fields(MessageWriter& call, const engine::CallRequest& request) {
  const auto unix_ms = [](engine::TimePoint at) { return at.time_since_epoch() / milliseconds(1); };
  call.integer("job_call", request.id.number).integer("step_index", request.step_index);
  if (!request.job_name.empty()) call.string("job_name", request.job_name);
  if (request.version != 1) call.integer("version", request.version);
  if (request.attempts_max != 0) call.integer("attempts_max", request.attempts_max);
  if (request.deadline) call.integer("deadline_unix_ms", unix_ms(*request.deadline));
  if (request.step_timeout.count() != 0) {
    call.integer("step_timeout_ms", std::chrono::ceil<milliseconds>(request.step_timeout).count());
  }
  if (request.quick) call.flag("quick", true);
  if (const auto& letter = request.letter) {
    call.string("message_id", letter->id)
        .string("message_type", letter->type)
        .integer("message_unix_ms", unix_ms(letter->at))
        .json("message_headers", letter->headers.view());
  }
}

}  // namespace

std::string call_message(const engine::CallRequest& request, const Placement& placement,
                         engine::TimePoint now) {
  constexpr std::size_t usual_bytes = 448;
  const std::size_t data_bytes =
      request.args.view().size() + request.own_output.view().size() + request.turn.view().size();
  const std::string key = engine::idempotency_key(request, request.phase);
  // The margin keeps a large text from being copied for its last fields.
  MessageWriter call("call", usual_bytes + data_bytes + data_bytes / 8);
  call.integer("call", placement.number)
      .string("phase", engine::name_of(request.phase))
      .string("step_type", request.type)
      .string("tenant", request.tenant)
      .string("job", engine::to_text(request.id.job))
      .string("step", request.step)
      .integer("attempt", request.attempt)
      .flag("outcome_unknown", request.outcome_unknown)
      .integer("fencing_token", request.epoch.value)
      .string("idempotency_key", key)
      .string("execute_key", request.phase == Phase::execute
                                 ? key
                                 : engine::idempotency_key(request, Phase::execute));
  if (request.outermost != engine::JobId{}) {
    call.string("outermost_job", engine::to_text(request.outermost));
    if (request.is_typed) call.flag("typed", true);
  }
  if (request.first_job != engine::JobId{})
    call.string("first_job", engine::to_text(request.first_job));
  if (!request.secrets.empty()) call.flag("has_secrets", true);
  if (request.is_last_attempt) call.flag("last_attempt", true);
  if (request.has_compensation) call.flag("has_compensation", true);
  if (request.precedes_cleanup) call.flag("precedes_cleanup", true);
  if (!placement.labels.empty()) call.json("labels", json_list(placement.labels));
  if (placement.is_ahead) call.flag("ahead", true);
  if (placement.is_isolated) call.flag("isolated", true);
  if (!placement.ticket.empty()) call.string("ticket", placement.ticket);
  add_time_limits(call, request, now);
  if (const auto& trace = request.trace) {
    call.string("traceparent", engine::traceparent_of(*trace));
    if (!trace->state.empty()) call.string("tracestate", trace->state);
  }
  if (request.letter && !request.letter->correlation.empty()) {
    call.string("correlation", request.letter->correlation);
  }
  if (!placement.files.empty()) {
    call.string("files", placement.files);
    if (!placement.has_files_group) call.integer("files_user", ::geteuid());
  }
  if (placement.is_for_plugin) {
    if (!placement.memos.empty()) call.json("memos", '[' + std::string(placement.memos) + ']');
    add_plugin_fields(call.json("execute_checkpoint", placement.execute_checkpoint), request);
  } else if (request.checkpoint.empty()) {
    call.json("checkpoint", placement.execute_checkpoint);
  }
  // The Node.js worker relies on these fields coming last.
  return call.json("args", request.args.empty() ? "{}" : request.args.view())
      .json("output", request.own_output.view())
      .json("checkpoint", request.checkpoint)
      .json("workflow", request.turn.view())
      .take();
}

engine::Outcome outcome_of(const Message& result, const engine::CallRequest& request,
                           const engine::Limits& limits, engine::TimePoint now) try {
  const std::string word = result.string("outcome");
  if (word == "succeeded") return read_success(result, request, limits);
  if ((word == "not_started" || word == "retry") &&
      result.string("code") == engine::pool_unfit_code) {
    auto unfit = own_outcome(OutcomeKind::not_started, result, "the worker cannot run this call");
    if (result.flag("bad_input") && request.phase == Phase::execute)
      unfit.error.code = engine::bad_input_code;
    return unfit;
  }
  if (word == "not_started") return busy_outcome();
  if (word == "interrupted") {
    return own_outcome(OutcomeKind::interrupted, result,
                       "the worker stopped the call, because it was leaving or had lost its lease");
  }
  if (word == "bad_answer") {
    return own_outcome(OutcomeKind::bad_answer, result, "the worker cannot encode the result");
  }
  for (const auto& [name, said] : unsuccessful_answers) {
    if (word == name) return read_failure(said, result, request, limits, now);
  }
  reject_field("outcome", "an outcome of the worker protocol");
} catch (const BadMessage& error) {
  return bad_result(error, request);
}

engine::Outcome bad_result(const BadMessage& error, const engine::CallRequest& request) {
  return {.kind = OutcomeKind::bad_answer,
          .error = {"bad_answer",
                    "the result of " + request.type + " cannot be recorded: " +
                        text::readable(error.what(), plugin::call_limits::note_bytes_max) +
                        "; correct the step"}};
}

engine::Outcome jobs_of_checkpoint(std::string_view jobs, const engine::CallRequest& request,
                                   const engine::Limits& limits) try {
  if (!jobs.starts_with('{')) reject_field("jobs", "an object");
  if (const auto fault = text::find_fault(jobs, sends_depth_max)) throw BadMessage(fault->message);
  return {.spawns = read_submits(jobs, request, limits)};
} catch (const BadMessage& error) {
  return bad_sends(error);
}

engine::Outcome sends_of_checkpoint(std::string_view pending, const engine::CallRequest& request,
                                    const engine::Limits& limits, engine::SendsSeen& seen) try {
  if (!pending.starts_with('[')) reject_field("pending", "a list");
  if (const auto fault = text::find_fault(pending, sends_depth_max)) {
    throw BadMessage(fault->message);
  }
  engine::Outcome named;
  text::JsonCursor cursor(pending);
  for (cursor.open(); cursor.more();) {
    const Message batch(cursor.take());
    const auto after = batch.required("after", 0, std::numeric_limits<std::int32_t>::max());
    engine::Outcome read = read_success(batch, request, limits);
    if (read.kind != OutcomeKind::succeeded) return read;
    auto messages = std::exchange(read.messages, {});  // A plugin's may have names.
    engine::PendingSends sends = engine::take_sends(read, static_cast<std::uint32_t>(after));
    sends.messages = std::move(messages);
    seen.count = sends.end();
    engine::add_named(std::move(sends), request, named.spawns, named.messages);
  }
  return named;
} catch (const BadMessage& error) {
  return bad_sends(error);
}

std::size_t checkpoint_bytes_max(const engine::Limits& limits) {
  return std::min(plugin::call_limits::record_bytes_max, limits.output_bytes_max);
}

std::optional<engine::Error> checkpoint_fault(std::string_view checkpoint,
                                              const engine::Limits& limits) {
  if (checkpoint.size() > checkpoint_bytes_max(limits)) {
    return engine::Error{"bad_checkpoint",
                         "the step has a checkpoint of " + std::to_string(checkpoint.size()) +
                             " bytes and the limit is " +
                             std::to_string(checkpoint_bytes_max(limits)) + "; save less"};
  }
  const auto fault = text::find_fault(checkpoint, limits.json_depth_max);
  if (!fault) return std::nullopt;
  return engine::Error{"bad_checkpoint", "the step has a checkpoint that cannot be kept: " +
                                             fault->message + "; correct the step"};
}

engine::Outcome busy_outcome() {
  return {.kind = OutcomeKind::not_started,
          .error = {std::string(engine::worker_busy_code), "no worker had a free slot"}};
}

}  // namespace stepd::workers
