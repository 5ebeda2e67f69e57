#include "host/features/webhooks/webhook_posting.hpp"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/http/problem.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_writer.hpp"
#include "host/core/definition/computed_value.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/features/access/secret_text.hpp"
#include "host/features/proxy/identity_headers.hpp"
#include "host/features/webhooks/webhook_form.hpp"

namespace stepd::http {
namespace {

/// A repeated header has its first value, which is also the one that the signature check reads.
/// One that is not UTF-8 is left out, because replacing its bytes could make two ids equal.
/// A token and the proxy's secret (X53) are left out too, so that no expression can store them.
std::string headers_as_json(const Head& head, const SignatureFormat& format) {
  std::string object;
  JsonWriter json(object);
  std::set<std::string> names{in_lower_case(proxy_secret_header)};
  if (format.scheme == SignatureScheme::token) names.insert(in_lower_case(format.header));
  json.begin_object();
  for (const Field& field : head.fields) {
    const auto [name, is_new] = names.insert(in_lower_case(field.name));
    const bool is_text = text::utf8_prefix(field.value) == field.value.size();
    if (is_new && is_text) json.member(*name, field.value);
  }
  json.end_object();
  return object;
}

/// Before Slack sends events to an address, it wants a challenge back from it.
std::optional<IgnoredRequest> slack_handshake(std::string_view body) {
  if (text::child(body, "type") != R"("url_verification")") return std::nullopt;
  const std::string_view challenge = text::child(body, "challenge");
  constexpr std::size_t challenge_bytes_max = 1024;
  if (!challenge.starts_with('"') || challenge.size() > challenge_bytes_max) {
    refuse(422, "bad_body", "a url_verification needs a challenge that is a short string");
  }
  return IgnoredRequest{"Slack has verified this address",
                        R"({"challenge":)" + std::string(challenge) + "}"};
}

text::JsonText checked_json(std::string_view raw, const engine::Limits& limits) {
  const std::string_view json = text::without_mark(raw);
  const auto fault = text::find_fault(json, engine::received_depth_max(limits));
  if (!fault) return text::JsonText(text::without_blanks(json));
  if (fault->code != "malformed_json") {
    refuse(400, "bad_body", "the body cannot be stored as it was sent: " + fault->message);
  }
  refuse(400, "bad_body",
         "the body is not JSON (" + fault->message +
             "): set the sender's content type to application/json");
}

/// Names a request that is not stored, and therefore needs no valid id.
std::string description(const engine::ValueEvaluator& values, const WebhookValue& id) try {
  return "the delivery " + values.needed(id, "id");
} catch (const engine::BadComputedValue&) {
  return "a delivery without an id";
}

/// Holds the variables of one request. Headers and digest are computed when they are first read.
class RequestVariables {
 public:
  RequestVariables(const SignedRequest& request, const SignatureFormat& format,
                   const text::JsonText& body)
      : request_(request), format_(format), body_(body) {}

  std::string_view variable(std::string_view name) {
    if (name == "body") return body_.view();
    if (name == "headers") {
      if (headers_.empty()) headers_ = headers_as_json(request_.head, format_);
      return headers_;
    }
    if (name != "digest") return {};
    if (digest_.empty()) digest_ = text::in_quotes(access::hash_of(request_.body));
    return digest_;
  }

 private:
  const SignedRequest& request_;
  const SignatureFormat& format_;
  const text::JsonText& body_;
  std::string headers_;
  std::string digest_;
};

text::JsonText storable_body(text::JsonText part, std::size_t bytes_max) {
  if (part.view().size() <= bytes_max) return part;
  refuse(413, "body_too_large",
         "the body to store has " + std::to_string(part.view().size()) +
             " bytes, and the limit is " + std::to_string(bytes_max) +
             ": keep less with the webhook's field body");
}

}  // namespace

std::size_t stored_bytes_max(const WebhookDefinition& definition, const engine::Limits& limits) {
  return definition.key ? engine::event_data_bytes_max(limits)
                        : engine::message_limits::body_bytes_max;
}

WebhookPosting webhook_posting(const WebhookDefinition& definition, const SignedRequest& request,
                               const engine::Catalogue& catalogue,
                               const engine::Limits& limits) try {
  const auto form = form_as_json(definition.signature.scheme, request.body);
  text::JsonText body = checked_json(form ? std::string_view(*form) : request.body, limits);
  if (definition.signature.scheme == SignatureScheme::slack) {
    if (auto handshake = slack_handshake(body.view())) return *std::move(handshake);
  }
  RequestVariables variables(request, definition.signature, body);
  const engine::ValueEvaluator values(
      [&variables](std::string_view name) { return variables.variable(name); }, body.view().size(),
      limits);
  if (definition.condition && !values.holds(*definition.condition)) {
    return IgnoredRequest{.reason =
                              "the condition is false for " + description(values, definition.id)};
  }
  // The other expressions see the whole body, so this comes after them.
  const auto take_body = [&] {
    return storable_body(definition.body
                             ? checked_json(values.json_of(*definition.body, "body").view(), limits)
                             : std::move(body),
                         stored_bytes_max(definition, limits));
  };
  // A name has no colon, so the ids of two webhooks never collide.
  std::string id = request.webhook.name + ":" + values.needed(definition.id, "id");
  if (definition.key) {
    std::string key = values.needed(*definition.key, "key");
    return engine::SentEvent{.tenant = request.webhook.tenant,
                             .id = std::move(id),
                             .key = std::move(key),
                             .data = take_body()};
  }
  engine::Publish message{.id = std::move(id),
                          .type = engine::as_message_type(values.needed(definition.type, "type")),
                          .correlation = values.text_of(definition.correlation, "correlation")};
  message.body = take_body();
  const std::vector<text::Problem> problems = engine::problems_of(message, catalogue, limits);
  if (problems.empty()) return message;
  const text::Problem& first = problems.front();
  refuse(422, first.pointer.starts_with("/body") ? "bad_body" : "bad_value",
         "the message's " + first.pointer.substr(1) + " " + first.message);
} catch (const engine::BadComputedValue& error) {
  refuse(422, "bad_value",
         "the webhook's " + std::string(error.what()) +
             ": correct its definition, or what the sender sends");
}

}  // namespace stepd::http
