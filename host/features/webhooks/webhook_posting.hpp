#pragma once

#include <string>
#include <string_view>
#include <variant>

#include "host/features/webhooks/webhook_definition.hpp"
#include "model/catalogue.hpp"
#include "model/definition.hpp"
#include "model/record.hpp"

namespace stepd::http {

/// A request that is answered with 200 and not stored (G9).
struct IgnoredRequest {
  std::string reason{};
  std::string answer{};  // This is JSON that the sender expects, or empty.
};

/// What becomes of a request to a webhook.
using WebhookPosting = std::variant<engine::Publish, engine::SentEvent, IgnoredRequest>;

/// The largest body that the webhook's message or event can have.
[[nodiscard]] std::size_t stored_bytes_max(const WebhookDefinition& definition,
                                           const engine::Limits& limits);

/// A request whose signature has been checked.
struct SignedRequest {
  const engine::DefinitionKey& webhook;
  const Head& head;
  std::string_view body;  // These are the bytes that were signed.
};

/// Evaluates the webhook's expressions. The body is passed on as data and never evaluated. Throws
/// Refusal, with 400 if the body is not JSON, 413 if too much of it is kept, and otherwise with
/// 422.
[[nodiscard]] WebhookPosting webhook_posting(const WebhookDefinition& definition,
                                             const SignedRequest& request,
                                             const engine::Catalogue& catalogue,
                                             const engine::Limits& limits);

}  // namespace stepd::http
