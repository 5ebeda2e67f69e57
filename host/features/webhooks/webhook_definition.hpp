#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/cel/expression.hpp"
#include "base/json/problem.hpp"
#include "host/features/webhooks/webhook_signature.hpp"
#include "model/message.hpp"
#include "model/permit.hpp"

namespace stepd::http {

/// A constant, or an expression over `headers`, `body` and `digest`.
using WebhookValue = std::variant<std::string, expression::Expression>;

/// A document of the kind `webhook` (G7).
struct WebhookDefinition {
  SignatureFormat signature{};
  std::vector<std::string> secrets{};  // These are names. A request may be signed with any of them.
  std::size_t body_bytes_max = engine::message_limits::body_bytes_max;
  engine::SemaphoreLevel rate{.interval = std::chrono::milliseconds(1), .burst = 1000};
  WebhookValue id{};
  WebhookValue type{};
  WebhookValue correlation{};
  std::optional<WebhookValue> key{};  // With a key, a request becomes an event and not a message.
  /// A request for which this is false is acknowledged and not stored (G9).
  std::optional<expression::Expression> condition{};
  /// Its result is stored in place of the request's body.
  std::optional<expression::Expression> body{};
};

struct ParsedWebhook {
  WebhookDefinition definition{};
  std::vector<text::Problem> problems{};  // With any, the definition must not be used.
};

/// Says whether the webhook's tenant may use the secret of this name.
using SecretAccess = std::function<bool(const std::string& name)>;

/// `json` is the whole document, a valid JSON object.
[[nodiscard]] ParsedWebhook parse_webhook(std::string_view json, const SecretAccess& may_use);

}  // namespace stepd::http
