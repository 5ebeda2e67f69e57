#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/rules/request_reply.hpp"
#include "host/core/rules/why.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/job_wait.hpp"
#include "host/features/jobs/explain/awaited_resume.hpp"
#include "host/features/json_body.hpp"
#include "host/features/messages/subscription_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/routes.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

/// A request waits for the reply to this message until `end`.
struct ReplyWait {
  std::string tenant;
  std::string message;
  engine::SteadyPoint end{};
};

bool is_to_method(storage::Reader& reader, const storage::LetterLine& letter) {
  const storage::MessageLine& message = letter.message;
  if (!message.to.empty()) return letter.subscriber == message.to + '.' + message.type;
  return !runtime::function_row(reader, {.name = letter.subscriber}) &&
         flow::instance_class(reader, engine::class_of_method(letter.subscriber));
}

/// A send has one delivery. Of a published message's, only that to an instance can be answered.
std::optional<storage::LetterLine> delivery_of(storage::Reader& reader, const std::string& tenant,
                                               const std::string& message) {
  auto letters = reader.letters(tenant, message, engine::message_limits::letters_told_max);
  if (letters.empty()) return std::nullopt;
  const auto is_to_function = [&reader](const storage::LetterLine& letter) {
    return runtime::function_row(reader, {.name = letter.subscriber}) ||
           is_to_method(reader, letter);
  };
  const auto found =
      letters.size() == 1 ? letters.end() : std::ranges::find_if(letters, is_to_function);
  return std::move(found == letters.end() ? letters.front() : *found);
}

/// A resumed job may still answer an event that its origin has read (I4).
engine::JobId newest_run_of(storage::Reader& reader, engine::JobId job) {
  constexpr std::size_t derived_max = 100;
  engine::JobId newest = job;
  for (const storage::DerivedLine& made : reader.derived(job, derived_max)) {
    if (made.kind == engine::Origin::Kind::rerun) newest = made.job;
  }
  return newest == job ? job : newest_run_of(reader, newest);
}

/// Returns an empty text if there is no reply.
text::JsonText reply_to(storage::Reader& reader, const ReplyWait& wait) {
  const auto reply = reader.message(wait.tenant, engine::id_of_reply_to(wait.message));
  if (reply && reply->damaged) throw engine::damage_of_message(reply->id);
  return reply ? reply->body : text::JsonText();
}

/// An error reply is a refusal, which the clients raise.
api::InstanceReply answer_with(const text::JsonText& reply) {
  const std::string_view error = text::child(reply.view(), "error");
  if (error.empty()) return api::from_json<api::InstanceReply>(reply.view());
  const auto [code, message] = text::fields_named(error, "code", "message");
  const bool has_message = message.starts_with('"') && message.size() > 2;
  refuse(422, text::unquoted(code), text::unquoted(has_message ? message : code));
}

std::optional<engine::JobState> state_of(storage::Reader& reader, engine::JobId job) {
  const auto loaded = engine::unless_damaged(reader.find(job));
  return loaded ? std::optional(engine::fold(*loaded)) : std::nullopt;
}

/// Returns the newest job of the series in which this one has continued as new. That job may have
/// been given the event's id, to answer it later (I7).
std::optional<engine::JobId> heir_of(storage::Reader& reader, const engine::JobState& job) {
  const engine::MessageLink* link = engine::function_instance_of(*job.definition);
  if (link == nullptr || engine::successor_arguments(job.steps.front().output.view()).empty()) {
    return std::nullopt;
  }
  const auto line = reader.instance(job.definition->tenant, {link->subscriber, link->correlation});
  const auto heir = line && line->job != job.id ? state_of(reader, line->job) : std::nullopt;
  const engine::MessageLink* other =
      heir ? engine::function_instance_of(*heir->definition) : nullptr;
  return heir && other != nullptr && other->id == link->id ? std::optional(heir->id) : std::nullopt;
}

/// Returns a text that follows a sentence about the job, or an empty one if it has not rolled back.
std::string cause_of_end(const std::optional<engine::JobState>& job) {
  if (!job || !job->settled || !job->cause) return {};
  return "; it is " + std::string(name_of(*job->settled)) + ": " + in_words(*job, *job->cause);
}

bool may_bring_reply(const engine::Entry& entry) {
  return std::holds_alternative<engine::CallEnded>(entry) ||
         std::holds_alternative<engine::Settled>(entry);
}

std::optional<Answer> answer_if_replied(const ReplyWait& wait, const Scope& scope) {
  const text::JsonText reply = reply_to(scope.host.reader(), wait);
  if (reply.empty()) return std::nullopt;
  require_access(scope);
  return reply_of(answer_with(reply));
}

[[noreturn]] void refuse_as_unread(storage::Reader& reader, const storage::LetterLine& letter,
                                   const std::string& fact) {
  // A replay would start the instance without its state, so the resume comes first (I4).
  const auto ended = letter.job ? state_of(reader, *letter.job) : std::nullopt;
  const std::string cause = cause_of_end(ended);
  if (ended && awaited_resume(reader, *ended)) {
    const std::string job = engine::to_text(ended->id);
    refuse(404, "no_such_value",
           fact + " yet, because its instance awaits a resume: job " + job + " has ended" + cause +
               "; the message is kept for that resume, so do not send it under another id (see: " +
               "GET /v1/jobs/" + job + ")");
  }
  std::string resume;
  if (letter.job && !cause.empty()) {
    resume =
        "job " + engine::to_text(*letter.job) + " has ended" + cause + "; resume that job, or ";
  }
  refuse(404, "no_such_value",
         fact + ", because nobody has read it: " + resume + "replay or discard dead letter " +
             std::to_string(letter.number.value) + " (see: GET /v1/dead-letters)");
}

/// The reply to a request is the outcome of its job (I10).
Eventual<api::InstanceReply> await_request(const Scope& scope, const ReplyWait& wait,
                                           engine::JobId job) {
  const auto answer =
      [fact = "the message " + text::in_quotes(wait.message) + " has no reply", job](
          const Scope& kept,
          const std::optional<engine::JobState>& state) -> Eventual<api::InstanceReply> {
    require_access(kept);
    const std::string id = engine::to_text(job);
    if (!state) refuse(404, "no_such_value", fact + " any more, because job " + id + " is removed");
    if (!state->settled)
      refuse(404, "value_not_set",
             fact + " from job " + id + " yet; wait for it (see: GET /v1/jobs/" + id + "/why)");
    return answer_with(engine::reply_of_request(*state));
  };
  const engine::Duration longest = std::max(wait.end - scope.host.now().steady, engine::Duration{});
  return respond_after_job<api::InstanceReply>(scope, {.job = job, .longest = longest}, answer);
}

/// The job `settled` is known to have settled. The delivery is read after that, so it names the
/// successor if it has moved on (I3).
Eventual<api::InstanceReply> await_reply(const Scope& scope, const ReplyWait& wait,
                                         std::optional<engine::JobId> settled) {
  storage::Reader& reader = scope.host.reader();
  const auto letter = delivery_of(reader, wait.tenant, wait.message);
  if (!letter && !settled && !reader.message(wait.tenant, wait.message)) {
    refuse(404, "no_such_message",
           "there is no message " + text::in_quotes(wait.message) +
               "; use the id of a send (see: GET /v1/messages)");
  }
  if (letter && letter->job && is_to_method(reader, *letter)) {
    return await_request(scope, wait, *letter->job);
  }
  if (const text::JsonText reply = reply_to(reader, wait); !reply.empty()) {
    return answer_with(reply);
  }
  const std::string fact = "the message " + text::in_quotes(wait.message) + " has no reply";
  if (letter && letter->state == storage::LetterState::dead) {
    refuse_as_unread(reader, *letter, fact);
  }
  if (!letter || !letter->job) {
    refuse(404, "no_such_value", fact + ", because it went to no instance, or has expired");
  }
  engine::JobId id = newest_run_of(reader, *letter->job);
  if (const auto first = settled ? state_of(reader, id) : std::nullopt) {
    id = heir_of(reader, *first).value_or(id);
  }
  const std::string job = engine::to_text(id);
  if (id == settled) {
    refuse(404, "no_such_value",
           fact + ": job " + job + " has ended without one" + cause_of_end(state_of(reader, id)) +
               " (see: GET /v1/jobs/" + job + ")");
  }
  const auto found = std::make_shared<text::JsonText>();  // Both functions own it.
  const auto is_decided = [&host = scope.host, wait, found](const engine::JobState& state) {
    if (!state.settled) *found = reply_to(host.reader(), wait);
    return state.settled || !found->empty();
  };
  const auto go_on =
      [wait, id, found, pending = fact + " from job " + job + " yet"](
          const Scope& kept,
          const std::optional<engine::JobState>& state) -> Eventual<api::InstanceReply> {
    require_access(kept);
    if (!state || state->settled) return await_reply(kept, wait, id);
    const text::JsonText reply = found->empty() ? reply_to(kept.host.reader(), wait) : *found;
    if (reply.empty()) refuse(404, "value_not_set", pending + "; wait for it");
    return answer_with(reply);
  };
  return respond_after_job<api::InstanceReply>(
      scope,
      {.job = id,
       .longest = std::max(wait.end - scope.host.now().steady, engine::Duration{}),
       .is_as_wanted = is_decided,
       .is_news = may_bring_reply,
       .shortcut = std::bind_front(answer_if_replied, wait)},
      go_on);
}

engine::Publish send_in(const Scope& scope, const api::SendToInstanceRequest& request) {
  constexpr std::size_t bytes_max = engine::message_limits::body_bytes_max;
  const api::InstanceSend& body = request.body;
  engine::Publish send{.id = checked_name(scope, "id", body.id),
                       .type = required_name(scope, "key", body.key),
                       .correlation = required_name(scope, "instance", body.instance),
                       .to = request.subject,
                       .body = checked_json("data", body.data.view(), bytes_max)};
  if (send.id.empty()) send.id = fresh_id();
  if (send.body.empty()) send.body = text::JsonText("null");
  // The wait that takes the event has an output with its id and data.
  constexpr std::size_t envelope_bytes = 64;
  const std::size_t needed = envelope_bytes + text::in_quotes(send.id).size();
  const std::size_t limit = scope.settings.limits.inline_output_max();
  if (send.body.view().size() + needed > limit) {
    invalid("too_large", "/data",
            "has " + std::to_string(send.body.view().size()) +
                " bytes, but an event with this id holds " +
                std::to_string(limit - std::min(limit, needed)) +
                "; store it elsewhere, and send a reference");
  }
  return send;
}

engine::Subscription recipient_of(const Scope& scope, const std::string& tenant,
                                  engine::Publish& send) {
  storage::Reader& reader = scope.host.reader();
  const auto row = runtime::offers_function(*scope.host.catalogue(), send.to)
                       ? std::nullopt
                       : flow::instance_class(reader, send.to);
  if (!row) return recipient_of_send(scope, tenant, {.function = send.to});
  // A repeated send gets its first answer, whatever has been deployed since.
  const auto error = flow::check_request(reader, tenant, *row, send);
  if (error && !reader.message(tenant, send.id)) {
    refuse(error->code == flow::name_taken_code ? 409 : 422, error->code, error->message);
  }
  send.request.has_listener = true;
  return flow::method_of(tenant, send);
}

}  // namespace

api::WithStatus<api::InstanceSent> send_to_instance(const Scope& scope,
                                                    const api::SendToInstanceRequest& request) {
  engine::Publish send = send_in(scope, request);
  engine::Subscription function = recipient_of(scope, request.tenant, send);
  const auto reservation = reserve_instance(scope, request.tenant, send);
  const runtime::EventAnswer answer = scope.host.send_to(std::move(function), send);
  refuse_unrecorded(scope.host, answer);
  if (std::holds_alternative<runtime::EventIdTaken>(answer)) {
    refuse(409, "message_id_taken",
           "the id " + text::in_quotes(send.id) +
               " names a message with another function, instance, key or data already; give each "
               "send its own id (see: GET /v1/messages)");
  }
  const bool is_repeat = std::get<runtime::MessageAccepted>(answer).repeated;
  const auto letter = delivery_of(scope.host.reader(), request.tenant, send.id);
  api::InstanceSent sent{.id = send.id, .instance = send.correlation, .repeated = is_repeat};
  if (letter && letter->state != storage::LetterState::dead) sent.job = maybe_text(letter->job);
  return {is_repeat ? 200 : 201, sent};
}

Eventual<api::InstanceReply> show_reply(const Scope& scope, const api::ShowReplyRequest& request) {
  const engine::Duration longest = wait_of(request.wait).value_or(engine::Duration{});
  return await_reply(scope,
                     {.tenant = request.tenant,
                      .message = request.subject,
                      .end = scope.host.now().steady + longest},
                     std::nullopt);
}

}  // namespace stepd::http
