#include <algorithm>

#include "base/http/text.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/json_body.hpp"
#include "host/features/messages/letter_fields.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/routes.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

engine::Publish message_in(const Scope& scope, const api::MessageToPublish& body) {
  constexpr std::size_t bytes_max = engine::message_limits::body_bytes_max;
  engine::Publish message{.id = checked_name(scope, "id", body.id),
                          .type = required_name(scope, "type", body.type),
                          .correlation = checked_name(scope, "correlation", body.correlation),
                          .to = narrowing_name(scope, "to", body.to),
                          .body = checked_json("body", body.body.view(), bytes_max),
                          .headers = checked_json("headers", body.headers.view(),
                                                  engine::message_limits::headers_bytes_max)};
  if (message.headers.view() == "null" || message.headers.view() == "{}") message.headers = {};
  if (message.id.empty()) message.id = fresh_id();
  const bool says_nothing = message.body.empty() || message.body.view() == "null";
  if (says_nothing) message.body = text::JsonText("{}");
  std::vector<text::Problem> problems =
      engine::problems_of(message, *scope.host.catalogue(), scope.settings.limits);
  if (!problems.empty()) throw Refusal(job_refused(std::move(problems)));
  return message;
}

/// It returns one more than the limit if there is a next page.
std::vector<storage::MessageLine> messages_of(storage::Reader& reader, const std::string& tenant,
                                              const api::ListMessagesRequest& request) {
  const storage::MessageFilter filter{.tenant = tenant,
                                      .type = request.type.value_or(""),
                                      .correlation = request.correlation.value_or("")};
  const auto before = before_in(request);
  const auto read_heads = [&](const storage::MessageLine* last, std::size_t count) {
    auto lines = reader.messages(filter, last != nullptr ? last->number : before, count);
    for (storage::MessageLine& line : lines) line.body = line.headers = {};
    return lines;
  };
  if (!request.id)
    return storage::read_page<storage::MessageLine>(request.limit + 1, read_heads).lines;
  auto message = reader.message(tenant, *request.id);
  if (!message || (before && message->number >= *before)) return {};
  if (!filter.type.empty() && message->type != filter.type) return {};
  if (!filter.correlation.empty() && message->correlation != filter.correlation) return {};
  return {*std::move(message)};
}

/// Returns the fields that a message has both in a list and alone.
template <class Message>
Message message_fields(const storage::MessageLine& line) {
  return {.number = line.number.value,
          .id = line.id,
          .type = line.type,
          .correlation = line.correlation,
          .at = to_text(line.at),
          .by = maybe_text(line.by)};
}

}  // namespace

api::WithStatus<api::MessagePublished> publish_message(const Scope& scope,
                                                       const api::PublishMessageRequest& request) {
  const engine::Publish message = message_in(scope, request.body);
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
  const api::MessagePublished published{
      .id = accepted.id,
      .type = message.type,
      .correlation = message.correlation.empty() ? accepted.id : message.correlation,
      .letters = accepted.letters,
      .dead = accepted.dead,
      .repeated = accepted.repeated};
  return {accepted.repeated ? 200 : 201, published};
}

api::MessagePage list_messages(const Scope& scope, const api::ListMessagesRequest& request) {
  api::MessagePage page;
  bool has_more = false;
  for (const std::string& tenant : tenants_of(scope, request, request.all_tenants)) {
    for (const storage::MessageLine& line : messages_of(scope.host.reader(), tenant, request)) {
      auto& message = page.messages.emplace_back(message_fields<api::MessagePageMessage>(line));
      message.tenant = tenant;
      message.letters = line.letters;
    }
    std::ranges::sort(page.messages, std::ranges::greater{},
                      [](const api::MessagePageMessage& each) { return each.number.value; });
    if (cut_to(request.limit, page.messages)) has_more = true;
  }
  if (has_more) page.next = page.messages.back().number;
  return page;
}

api::Message show_message(const Scope& scope, const api::ShowMessageRequest& request) {
  storage::Reader& reader = scope.host.reader();
  const auto message = reader.message(request.tenant, request.subject);
  if (!message) {
    refuse(404, "no_such_message",
           "there is no message " + in_quotes(request.subject) +
               "; it may have been removed (see: GET /v1/messages)");
  }
  auto shown = message_fields<api::Message>(*message);
  shown.body = message->body;
  shown.headers = message->headers.empty() ? text::JsonText("{}") : message->headers;
  shown.letters = letter_fields(
      request.tenant,
      reader.letters(request.tenant, message->id, engine::message_limits::letters_told_max));
  return shown;
}

}  // namespace stepd::http
