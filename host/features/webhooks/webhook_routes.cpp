#include <limits>

#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "host/features/webhooks/webhooks.hpp"

namespace stepd::http {
namespace {

void write_webhook_delivery(JsonWriter& json, const WebhookDelivery& delivery) {
  json.begin_object();
  write_time(json, "at", delivery.at);
  json.member("from", delivery.from);
  json.member("status", delivery.status);
  json.member("outcome", outcome_word(delivery.outcome));
  json.member_or_null("id", delivery.id);
  json.member_or_null("type", delivery.type);
  json.member_or_null("key", delivery.key);
  json.member_or_null("detail", delivery.detail);
  json.end_object();
}

/// The caller has reloaded the cache, which an item of a list must not do (see `read_each`).
void write_webhook_fields(JsonWriter& json, const Scope& scope, const engine::StoredDefinition& row,
                          std::size_t deliveries_max) {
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
  json.member("name", row.key.name);
  json.member("definition", row.content);
  write_time(json, "applied_at", row.at);
  json.member("path", path);
  json.member_or_null("url", base.empty() ? base : base + path);
  json.member_or_null("error", fault);
  json.member("accepted", summary.accepted);
  json.member("repeated", summary.repeated);
  json.member("ignored", summary.ignored);
  json.member("refused", summary.refused);
  json.member_or_null("refusing", refusing ? outcome_word(*refusing) : std::string_view{});
  if (summary.deliveries.size() > deliveries_max) summary.deliveries.resize(deliveries_max);
  json.key("deliveries");
  json.begin_array();
  for (const WebhookDelivery& delivery : summary.deliveries) write_webhook_delivery(json, delivery);
  json.end_array();
}

}  // namespace

Answer list_webhooks(const Scope& scope, Request& request) {
  if (scope.settings.webhooks != nullptr) scope.settings.webhooks->reload();
  return definition_page(scope, request, engine::DefinitionKind::webhook,
                         [&scope](JsonWriter& json, const engine::StoredDefinition& row) {
                           write_webhook_fields(json, scope, row, 1);
                         });
}

Answer show_webhook(const Scope& scope, Request& request) {
  if (scope.settings.webhooks != nullptr) scope.settings.webhooks->reload();
  const auto row = find_definition(scope, request, engine::DefinitionKind::webhook);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_webhook_fields(json, scope, row, std::numeric_limits<std::size_t>::max());
  json.end_object();
  return reply;
}

api::DefinitionChanges delete_webhook(const Scope& scope,
                                      const api::DeleteWebhookRequest& request) {
  return delete_definition(scope, {request, request.actor}, engine::DefinitionKind::webhook);
}

}  // namespace stepd::http
