#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/routes.hpp"
#include "host/features/webhooks/webhooks.hpp"

namespace stepd::http {
namespace {

api::WebhookDelivery delivery_fields(const WebhookDelivery& delivery) {
  return {.at = to_text(delivery.at),
          .from = delivery.from,
          .status = delivery.status,
          .outcome = std::string(outcome_word(delivery.outcome)),
          .id = unless_empty(delivery.id),
          .type = unless_empty(delivery.type),
          .key = unless_empty(delivery.key),
          .detail = unless_empty(delivery.detail)};
}

/// The caller has reloaded the cache, which an item of a list must not do (see `read_each`).
api::Webhook webhook_fields(const Scope& scope, const engine::StoredDefinition& row) {
  Webhooks* const webhooks = scope.settings.webhooks;
  const std::string path = webhook_path(row.key);
  const std::string base = webhooks != nullptr ? webhooks->base_url() : std::string();
  DeliveryHistory::Summary summary;
  std::string fault;
  std::optional<DeliveryOutcome> refusing;
  if (const auto loaded = webhooks != nullptr ? webhooks->cached(path) : nullptr) {
    summary = loaded->history->summary();
    refusing = loaded->history->refusing(scope.host.now().wall);
    fault = loaded->fault.empty() ? webhooks->secrets_of(loaded->definition).fault : loaded->fault;
  }
  return {.name = row.key.name,
          .definition = row.content,
          .applied_at = to_text(row.at),
          .path = path,
          .url = unless_empty(base.empty() ? base : base + path),
          .error = unless_empty(fault),
          .accepted = summary.accepted,
          .repeated = summary.repeated,
          .ignored = summary.ignored,
          .refused = summary.refused,
          .refusing = unless_empty(refusing ? outcome_word(*refusing) : ""),
          .deliveries = list_of(summary.deliveries, delivery_fields)};
}

}  // namespace

api::WebhookPage list_webhooks(const Scope& scope, const api::ListWebhooksRequest& request) {
  if (scope.settings.webhooks != nullptr) scope.settings.webhooks->reload();
  const DefinitionPage page = definition_keys(scope, request, engine::DefinitionKind::webhook);
  const auto line_of = [&scope](const engine::StoredDefinition& row) {
    api::Webhook line = webhook_fields(scope, row);
    if (!line.deliveries.empty()) line.deliveries.resize(1);
    return line;
  };
  return {.webhooks = page.lines<api::Webhook>(scope.host.reader(), line_of), .next = page.next};
}

api::Webhook show_webhook(const Scope& scope, const api::ShowWebhookRequest& request) {
  if (scope.settings.webhooks != nullptr) scope.settings.webhooks->reload();
  return webhook_fields(scope, find_definition(scope, request, engine::DefinitionKind::webhook));
}

api::DefinitionChanges delete_webhook(const Scope& scope,
                                      const api::DeleteWebhookRequest& request) {
  return delete_definition(scope, {request, request.actor}, engine::DefinitionKind::webhook);
}

}  // namespace stepd::http
