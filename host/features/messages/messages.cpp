#include <algorithm>

#include "base/http/text.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/json_body.hpp"
#include "host/features/messages/render_messages.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/routes.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

engine::Publish message_in(const Scope& scope, Request& request) {
  constexpr std::size_t bytes_max = engine::message_limits::body_bytes_max;
  const JsonBody body = json_body_of(scope, request, bytes_max);
  engine::Publish message{
      .id = body.name("id"),
      .type = body.needed_name("type"),
      .correlation = body.name("correlation"),
      .to = body.name("to"),
      .body = body.json("body", bytes_max),
      .headers = body.json("headers", engine::message_limits::headers_bytes_max)};
  if (message.headers.view() == "null" || message.headers.view() == "{}") message.headers = {};
  if (message.id.empty()) message.id = fresh_id();
  const bool says_nothing = message.body.empty() || message.body.view() == "null";
  if (says_nothing) message.body = text::JsonText("{}");
  std::vector<text::Problem> problems =
      engine::problems_of(message, *scope.host.catalogue(), scope.settings.limits);
  if (!problems.empty()) throw Refusal(job_refused(std::move(problems)));
  return message;
}

std::vector<storage::MessageLine> messages_of(storage::Reader& reader, const std::string& tenant,
                                              const Query& query, std::size_t limit) {
  const storage::MessageFilter filter{.tenant = tenant,
                                      .type = query.one("type").value_or(""),
                                      .correlation = query.one("correlation").value_or("")};
  const auto before = before_in(query);
  const auto id = query.one("id");
  const auto read_heads = [&](const storage::MessageLine* last, std::size_t count) {
    auto lines = reader.messages(filter, last != nullptr ? last->number : before, count);
    for (storage::MessageLine& line : lines) line.body = line.headers = {};
    return lines;
  };
  if (!id) return storage::read_page<storage::MessageLine>(limit, read_heads).lines;
  auto message = reader.message(tenant, *id);
  if (!message || (before && message->number >= *before)) return {};
  if (!filter.type.empty() && message->type != filter.type) return {};
  if (!filter.correlation.empty() && message->correlation != filter.correlation) return {};
  return {*std::move(message)};
}

struct ListedMessage {
  std::string tenant;
  storage::MessageLine line;
};

/// Newest first.
std::vector<ListedMessage> listed_messages(const Scope& scope, const Request& request,
                                           std::size_t limit) {
  std::vector<ListedMessage> messages;
  for (const std::string& tenant : tenants_of(scope, request)) {
    for (auto& line : messages_of(scope.host.reader(), tenant, request.query, limit)) {
      messages.push_back({tenant, std::move(line)});
    }
    std::ranges::sort(messages, std::ranges::greater{},
                      [](const ListedMessage& message) { return message.line.number; });
    if (messages.size() > limit) messages.resize(limit);
  }
  return messages;
}

}  // namespace

Answer publish_message(const Scope& scope, Request& request) {
  const engine::Publish message = message_in(scope, request);
  const auto reservation = reserve_job(scope, request.tenant, message);
  const runtime::EventAnswer answer = scope.host.publish(request.tenant, message);
  refuse_unrecorded(scope.host, answer);
  if (std::holds_alternative<runtime::EventIdTaken>(answer)) {
    refuse(409, "message_id_taken",
           "the id " + in_quotes(message.id) +
               " names a message of another type, correlation id, addressee or body already; give "
               "each message its own id (see: GET /v1/messages)");
  }
  const auto& accepted = std::get<runtime::MessageAccepted>(answer);
  Reply reply{.status = accepted.repeated ? 200 : 201};
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("id", accepted.id);
  json.member("type", message.type);
  json.member("correlation", message.correlation.empty() ? accepted.id : message.correlation);
  json.member("letters", accepted.letters);
  json.member("dead", accepted.dead);
  json.member("repeated", accepted.repeated);
  json.end_object();
  return reply;
}

Answer list_messages(const Scope& scope, Request& request) {
  const std::size_t limit = request.query.limit();
  auto messages = listed_messages(scope, request, limit + 1);
  const bool more = cut_to(limit, messages);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("messages");
  json.begin_array();
  for (const auto& [tenant, message] : messages) {
    json.begin_object();
    write_head(json, message);
    json.member("tenant", tenant);
    json.member("letters", message.letters);
    json.end_object();
  }
  json.end_array();
  write_next_number(json, more ? std::optional(messages.back().line.number) : std::nullopt);
  json.end_object();
  return reply;
}

Answer show_message(const Scope& scope, Request& request) {
  storage::Reader& reader = scope.host.reader();
  const auto message = reader.message(request.tenant, request.subject);
  if (!message) {
    refuse(404, "no_such_message",
           "there is no message " + in_quotes(request.subject) +
               "; it may have been removed (see: GET /v1/messages)");
  }
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_head(json, *message);
  json.member("body", message->body);
  json.member("headers", message->headers.empty() ? text::JsonText("{}") : message->headers);
  write_letters(
      json, request.tenant,
      reader.letters(request.tenant, message->id, engine::message_limits::letters_told_max));
  json.end_object();
  return reply;
}

}  // namespace stepd::http
