#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/rules/request_reply.hpp"
#include "host/core/runtime/postings/function_submits.hpp"
#include "model/cause_digest.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"

/// This part of `FunctionSubmits` runs the built-in type stepd.call (I13). An operation may make
/// several requests, but each only after the one before it has failed. The step's checkpoint
/// counts the failures that it has reported, so a retry makes a new request.
namespace stepd::runtime {
namespace {

std::uint32_t reported_failures(storage::Reader& reader, const engine::CallRequest& call) {
  if (!call.has_blobs) return 0;
  for (const engine::StepBlob& blob : reader.blobs(call.id.job, call.step_index)) {
    if (blob.damaged) throw engine::damage_of(call.id.job, blob);
    if (blob.phase == call.phase) return static_cast<std::uint32_t>(std::stoul(blob.bytes));
  }
  return 0;
}

engine::Outcome outcome_of_reply(const text::JsonText& reply, std::uint32_t failures) {
  const auto [value, error] = text::fields_named(reply.view(), "value", "error");
  if (error.empty()) return {.output = text::JsonText(std::string(value))};
  const auto [code, message, details] = text::fields_named(error, "code", "message", "details");
  engine::Outcome refusal{.kind = engine::OutcomeKind::refused,
                          .error = {.code = text::unquoted(code),
                                    .message = text::unquoted(message),
                                    .details = text::JsonText(std::string(details))}};
  refusal.checkpoint = std::to_string(failures + 1);
  return refusal;
}

/// Returns the job of a request that was sent earlier, unless its retention is over.
std::optional<engine::JobState> request_of_message(storage::Reader& reader,
                                                   const std::string& tenant,
                                                   const std::string& id) {
  const auto letters = reader.letters(tenant, id, 1);
  const std::optional<engine::JobId> job = letters.empty() ? std::nullopt : letters.front().job;
  const auto loaded = job ? reader.find(*job) : std::nullopt;
  return loaded ? std::optional(engine::fold(*loaded)) : std::nullopt;
}

engine::JobId caller_of(const engine::JobState& request) {
  const engine::MessageLink* link = engine::request_of(*request.definition);
  return link != nullptr && link->request ? link->request->caller : engine::JobId{};
}

}  // namespace

engine::Outcome FunctionSubmits::call_instance(const engine::CallRequest& call) const {
  storage::Reader& reader = host_.reader();
  const std::string own_key = engine::idempotency_key(call, engine::Phase::execute);
  engine::Publish message = flow::send_in(call.args.view());
  message.request = {.has_listener = true, .caller = call.id.job};
  for (std::uint32_t failures = reported_failures(reader, call);; ++failures) {
    message.id = engine::cause_digest({"call", own_key, std::to_string(failures)});
    const std::string key = engine::key_of_call(message.id);
    for (const engine::EndedWait& ended : call.ended_waits) {
      if (ended.key == key && ended.event) return outcome_of_reply(ended.event->data, failures);
    }
    engine::Outcome waiting{.kind = engine::OutcomeKind::suspended};
    waiting.wait = engine::Wait{.key = key, .takes_event = true};
    if (!reader.message(call.tenant, message.id)) {
      engine::Outcome sent = send_request(call, message);
      return sent.kind == engine::OutcomeKind::succeeded ? waiting : sent;
    }
    const auto request = request_of_message(reader, call.tenant, message.id);
    if (!request) {
      return {.kind = engine::OutcomeKind::bad_answer,
              .error = {.code = "reply_lost",
                        .message = "the request was sent, but its job has been removed; look at "
                                   "the instance's state, and resolve the step"}};
    }
    if (!request->settled) return waiting;
    // A resumed function repeats an operation that has failed, and wants a new answer.
    if (request->settled == engine::SettledState::succeeded || caller_of(*request) == call.id.job) {
      return outcome_of_reply(engine::reply_of_request(*request), failures);
    }
  }
}

}  // namespace stepd::runtime
