#include "host/plugin/connectors.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <string_view>

#include "host/model/shared_catalogue.hpp"
#include "host/plugin/described_steps.hpp"
#include "host/text/span.hpp"

namespace stepd::plugin {
namespace {

struct BundledConnector {
  std::string_view type{};
  int seconds = 0;  // This is the default of its plugin's `timeout`, if that has one.
  bool has_barrier = false;
};

/// The others need no entry: `program` and `bank` do nothing once their call is over, and DTM's
/// protocol demands a barrier of each participant.
constexpr auto bundled_connectors = std::to_array<BundledConnector>({
    {.type = "grpc.call", .seconds = 30},
    {.type = "http.request", .seconds = 30},
    {.type = "long_request.notify", .seconds = 10},
    {.type = "long_request.submit", .seconds = 10},
    {.type = "mail.send", .seconds = 300},
    {.type = "mariadb.sql", .seconds = 10, .has_barrier = true},
    {.type = "mongodb.run", .seconds = 10, .has_barrier = true},
    {.type = "mqtt.publish", .seconds = 10},
    {.type = "nats.publish", .seconds = 10},
    {.type = "postgres.sql", .seconds = 10, .has_barrier = true},
    {.type = "rabbitmq.publish", .seconds = 10},
    {.type = "redis.publish", .seconds = 10},
    {.type = "sms.send", .seconds = 30},
});

std::optional<engine::Duration> configured_timeout(std::string_view plugin,
                                                   const RegistrySettings& settings) {
  const auto table = settings.configuration.find(plugin);
  if (table == settings.configuration.end()) return std::nullopt;
  const auto* timeout = table->second.if_contains("timeout");
  if (timeout == nullptr || !timeout->is_string()) return std::nullopt;
  return text::parse_span(timeout->get_string());
}

std::optional<engine::Connector> connector_of(const engine::StepType& type,
                                              const RegistrySettings& settings) {
  const std::string_view plugin = engine::plugin_id_of(type);
  if (plugin == remote_plugin_id) {
    return engine::Connector{.timeout = type.timeout, .is_remote = true};
  }
  const auto* found = std::ranges::find(bundled_connectors, type.name, &BundledConnector::type);
  if (found == bundled_connectors.end()) return std::nullopt;
  if (found->type.substr(0, found->type.find('.')) != plugin) return std::nullopt;
  const std::chrono::seconds usual(found->seconds);
  return engine::Connector{.timeout = configured_timeout(plugin, settings).value_or(usual),
                           .has_barrier = found->has_barrier};
}

}  // namespace

void add_connectors(engine::Catalogue& catalogue, const RegistrySettings& settings) {
  const auto add = [&](const engine::StepType& type) {
    if (const auto connector = connector_of(type, settings)) {
      catalogue.connectors.emplace(type.name, *connector);
    }
  };
  for (const auto& [name, type] : catalogue.types) add(type);
  for (const auto& [name, builds] : catalogue.earlier) {
    for (const engine::EarlierBuild& build : builds) add(build.type);
  }
}

}  // namespace stepd::plugin
