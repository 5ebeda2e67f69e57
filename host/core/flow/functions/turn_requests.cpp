#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/flow/functions/built_in_operations.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/large_value.hpp"

/// These parts of a turn give a method its state, and take its new state and its sends (I11, I12).
namespace stepd::flow {
namespace {

[[noreturn]] void fail_request(std::string code, std::string message) {
  throw TurnRefused({.kind = engine::OutcomeKind::failed,
                     .error = {.code = std::move(code), .message = std::move(message)}});
}

void require_size(const std::string& code, const std::string& subject, std::size_t bytes,
                  std::size_t limit) {
  if (bytes <= limit) return;
  fail_request(code, subject + " has " + std::to_string(bytes) + " bytes, but the limit is " +
                         std::to_string(limit) +
                         ", so the request changes nothing; keep large content elsewhere");
}

engine::StateWrite stored_state(const FlowCall& call) {
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): every request has a message
  const engine::MessageLink& link = *call.request.flow_job->message;
  engine::StateWrite state{.tenant = call.request.tenant,
                           .saga = engine::class_of_method(link.subscriber),
                           .correlation = link.correlation};
  auto line = call.reader.instance_state(state.tenant, {state.saga, state.correlation});
  if (line && line->damaged) {
    throw TurnRefused(
        {.kind = engine::OutcomeKind::bad_answer,
         .error = {
             .code = std::string(engine::record_damaged_code),
             .message = "the stored state of " + state.saga + ' ' +
                        text::in_quotes(state.correlation) +
                        " fails its checksum; replace it (stepctl instance set), and retry"}});
  }
  if (!line) return state;
  state.version = line->version;
  state.state = std::move(line->state);
  return state;
}

engine::Duration delay_of(std::string_view send, const std::string& subject) {
  const std::string_view json = text::child(send, "delay");
  if (json.empty() || json == "null") return {};
  const auto delay = json.starts_with('"') ? text::parse_span(text::unquoted(json)) : std::nullopt;
  if (!delay) refuse_as_bug(subject + R"( has a delay that is no duration; pass one such as "5m")");
  return *delay;
}

std::vector<engine::InstanceSend> sends_in(std::string_view list, const FlowCall& call,
                                           const CheckJob& check) {
  std::vector<engine::InstanceSend> sends;
  if (list.empty() || list == "null") return sends;
  if (!list.starts_with('[')) refuse_as_bug("the answer's sends must be a list");
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more();) {
    if (sends.size() == engine::message_limits::published_max) {
      refuse_as_bug("the method has more than 1000 sends; send the rest in a further request");
    }
    const std::string subject = "send " + std::to_string(sends.size() + 1) + " of the method";
    const std::string_view json = cursor.take();
    if (!json.starts_with('{')) refuse_as_bug(subject + " must be an object");
    engine::InstanceSend& send = sends.emplace_back(checked_send(call, check, json, subject));
    send.message.delay = delay_of(json, subject);
    if (send.message.delay == engine::Duration{} || send.recipient.is_of_method()) continue;
    refuse_as_bug(subject + " has a delay, but only a class takes one; let " + send.message.to +
                  " sleep instead");
  }
  return sends;
}

}  // namespace

void FunctionTurn::read_instance_state() {
  state_now_ = stored_state(call_);
  recorded_.request = RequestState{.version = state_now_->version, .state = state_now_->state};
}

void FunctionTurn::take_method_answer(const text::JsonText& reply) {
  if (!answer_.replies.empty() || !answer_.error_replies.empty()) {
    refuse_as_bug("flow.reply is called in a method; return the reply instead");
  }
  const std::string_view state = answer_.state;
  if (state != "null" && !state.starts_with('{')) {
    refuse_as_bug("the answer of a method needs its state, as an object or null");
  }
  // The operation that calls the method gets the reply in an event.
  constexpr std::size_t envelope_bytes = 16;
  require_size("reply_too_large", "the reply", engine::whole_size(reply.view()),
               call_.limits.inline_output_max() - envelope_bytes);
  RequestState& request = state_.request.ensure();
  request.next = text::JsonText(text::without_blanks(state));
  require_size("state_too_large", "the state", request.next.view().size(),
               engine::instance_state_bytes_max);
  request.sends = text::JsonText(std::string(answer_.sends));
  // A mistake must show while a deploy can still correct it.
  if (!state_.open.empty()) static_cast<void>(sends_in(answer_.sends, call_, check_));
}

engine::Outcome FunctionTurn::success(text::JsonText output) const {
  engine::Outcome outcome{.output = std::move(output)};
  if (!state_.request) return outcome;
  const RequestState& request = *state_.request;
  engine::StateWrite write = state_now_ ? *state_now_ : stored_state(call_);
  if (write.version != request.version || write.state != request.state) {
    fail_request("state_changed",
                 "an operator has changed the state while the request ran, so the request changes "
                 "nothing; send it again");
  }
  engine::RequestEnd end{.sends = sends_in(request.sends.view(), call_, check_)};
  write.state = request.next.view() == "null" ? text::JsonText() : request.next;
  if (write.state != request.state) end.state = std::move(write);
  outcome.flow.ensure().request_end = std::move(end);
  return outcome;
}

}  // namespace stepd::flow
