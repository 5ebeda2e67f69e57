#include "host/daemon/sources/subscription_wait.hpp"

#include <algorithm>

#include "host/daemon/finding_texts.hpp"
#include "host/model/database.hpp"
#include "host/runtime/tenant_subscriptions.hpp"
#include "host/text/json_cursor.hpp"

namespace stepd::daemon {

bool has_subscription(storage::Reader& reader, const std::string& tenant, const std::string& type) {
  return std::ranges::any_of(runtime::subscriptions_of(reader, tenant),
                             [&type](const auto& each) { return each.hears.type == type; });
}

std::vector<http::Finding> waiting_sources(const Config& config, storage::Reader& reader) {
  std::vector<http::Finding> findings;
  for (const BrokerConfig& broker : config.brokers) {
    for (const auto& [source, options] : broker.options) {
      if (!options.waits_for_subscription) continue;
      const std::string& type = broker.routes.at(source).type;
      for (const std::string& tenant : broker.tenants) {
        if (!has_subscription(reader, tenant, type)) {
          findings.push_back(
              finding_of("brokers", found::source_waits,
                         {{"name", broker.name},
                          {"tenant", tenant},
                          {"source", text::in_quotes(engine::for_tenant(source, tenant))},
                          {"type", type}}));
        }
        // A source that names no tenant belongs to the first one.
        if (source.find(engine::tenant_mark) == std::string::npos) break;
      }
    }
  }
  return findings;
}

}  // namespace stepd::daemon
