#include "host/executors/plugin_loader/connectors.hpp"

#include <algorithm>
#include <array>
#include <boost/json/value_to.hpp>
#include <chrono>
#include <format>
#include <optional>
#include <string_view>

#include "base/time/span.hpp"
#include "host/executors/plugin_loader/described_steps.hpp"
#include "model/http_connection.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::plugin {
namespace {

struct BundledConnector {
  std::string_view type{};
  std::string_view title{};  // Its title begins so, unlike that of a user's type of the same name.
  int seconds = 0;           // Unless it is configured otherwise, it waits so long for an answer.
  bool has_barrier = false;
};

/// The builds of releases up to 1.1 declare nothing, and still run their compensations.
constexpr auto bundled_connectors = std::to_array<BundledConnector>({
    {.type = "grpc.call", .title = "Call a gRPC method", .seconds = 30},
    {.type = "http.request", .title = "Send an HTTP request", .seconds = 30},
    {.type = "long_request.notify", .title = "Tell somebody the decision", .seconds = 10},
    {.type = "long_request.submit", .title = "Submit a request to a partner", .seconds = 10},
    {.type = "mail.send", .title = "Send a mail", .seconds = 300},
    {.type = "mariadb.sql", .title = "Run SQL statements", .seconds = 30, .has_barrier = true},
    {.type = "mongodb.run", .title = "Run MongoDB commands", .seconds = 30, .has_barrier = true},
    {.type = "mqtt.publish", .title = "Send a message to a broker", .seconds = 10},
    {.type = "nats.publish", .title = "Send a message to a broker", .seconds = 10},
    {.type = "postgres.sql", .title = "Run SQL statements", .seconds = 30, .has_barrier = true},
    {.type = "program.run", .title = "Run a program", .seconds = 30},
    {.type = "program.run_undoable", .title = "Run a program", .seconds = 30},
    {.type = "rabbitmq.publish", .title = "Send a message to a broker", .seconds = 10},
    {.type = "redis.publish", .title = "Send a message to a broker", .seconds = 10},
    {.type = "sms.send", .title = "Send a text message", .seconds = 30},
});

std::optional<engine::Duration> configured_timeout(std::string_view plugin,
                                                   const RegistrySettings& settings) {
  const auto table = settings.configuration.find(plugin);
  if (table == settings.configuration.end()) return std::nullopt;
  const auto* timeout = table->second.if_contains("timeout");
  if (timeout == nullptr || !timeout->is_string()) return std::nullopt;
  return text::parse_span(timeout->get_string());
}

std::optional<engine::Connector> connector_of(const engine::StepType& type) {
  if (type.connector) return type.connector;
  const std::string_view plugin = engine::plugin_id_of(type);
  if (plugin == remote_plugin_id) {
    return engine::Connector{.timeout = type.timeout, .is_remote = true};
  }
  const auto* found = std::ranges::find(bundled_connectors, type.name, &BundledConnector::type);
  if (found == bundled_connectors.end()) return std::nullopt;
  if (found->type.substr(0, found->type.find('.')) != plugin) return std::nullopt;
  if (!type.title.starts_with(found->title)) return std::nullopt;
  return engine::Connector{.timeout = std::chrono::seconds(found->seconds),
                           .is_configurable = plugin != "program",
                           .has_barrier = found->has_barrier};
}

/// Step servers cannot state an `outage`, and neither can builds of releases up to 1.3. The timeout
/// of the request and `worker_outage` bound the result.
engine::Duration implied_outage(std::string_view type, const engine::Connector& connector) {
  constexpr std::array<std::string_view, 4> prefixes{"http.", "grpc.", "mail.", "sms."};
  const auto begins_it = [type](std::string_view prefix) { return type.starts_with(prefix); };
  const bool is_one_request = connector.is_remote || std::ranges::any_of(prefixes, begins_it);
  return std::chrono::days(is_one_request ? 1 : 0);
}

void grant_connections(engine::Catalogue& catalogue, const RegistrySettings& settings) {
  const auto table = settings.configuration.find(engine::http_plugin_id);
  if (table == settings.configuration.end() || !table->second.contains("connections")) return;
  for (const auto& [name, connection] : table->second.at("connections").as_object()) {
    catalogue.connections[std::string(name)].tenants =
        boost::json::value_to<std::vector<std::string>>(connection.at("tenants"));
  }
}

}  // namespace

/// A signing key has the tenants of the secret that it names.
engine::Grants grants_of(const PluginTables& tables, const SecretPlaces& secrets) {
  engine::Grants grants;
  for (const engine::GrantedName& named : engine::granted_names) {
    const auto plugin = tables.find(named.plugin);
    const auto* table = plugin == tables.end() ? nullptr : plugin->second.if_contains(named.table);
    if (table == nullptr || !table->is_object()) continue;
    for (const auto& [name, entry] : table->get_object()) {
      auto& tenants =
          grants[std::format("{}.{}.{}", named.plugin, named.table, std::string_view(name))]
              .tenants;
      if (const auto secret = secrets.find(named_secret(entry).value_or(""));
          secret != secrets.end()) {
        tenants = secret->second.grant.tenants;
      } else if (entry.is_object() && entry.get_object().contains("tenants")) {
        tenants = boost::json::value_to<std::vector<std::string>>(entry.at("tenants"));
      }
    }
  }
  return grants;
}

boost::json::object without_grants(std::string_view plugin, boost::json::object configuration) {
  for (const engine::GrantedName& named : engine::granted_names) {
    auto* table = named.plugin == plugin ? configuration.if_contains(named.table) : nullptr;
    if (table == nullptr || !table->is_object()) continue;
    for (auto& entry : table->get_object()) {
      if (entry.value().is_object()) entry.value().get_object().erase("tenants");
    }
  }
  return configuration;
}

void add_connectors(engine::Catalogue& catalogue, const RegistrySettings& settings) {
  grant_connections(catalogue, settings);
  catalogue.grants = grants_of(settings.configuration, settings.secrets);
  const auto add = [&](engine::StepType& type) {
    auto connector = connector_of(type);
    if (!connector) return;
    if (connector->is_configurable) {
      connector->timeout =
          configured_timeout(engine::plugin_id_of(type), settings).value_or(connector->timeout);
    }
    catalogue.connectors.emplace(type.name, *connector);
    type.connector = connector;
    if (type.outage == engine::Duration{}) type.outage = implied_outage(type.name, *connector);
  };
  for (auto& [name, type] : catalogue.types) add(type);
  for (auto& [name, builds] : catalogue.earlier) {
    for (engine::EarlierBuild& build : builds) add(build.type);
  }
}

}  // namespace stepd::plugin
