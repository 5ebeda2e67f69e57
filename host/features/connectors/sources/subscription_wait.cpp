#include "host/features/connectors/sources/subscription_wait.hpp"

#include <map>

#include "base/json/json_cursor.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/sources/unheard_messages.hpp"
#include "host/features/doctor/finding_texts.hpp"

namespace stepd::daemon {

std::vector<http::Finding> waiting_sources(const Config& config, storage::Reader& reader) {
  std::vector<http::Finding> findings;
  std::map<std::string, MessageTypes> subscribed;
  for (const BrokerConfig& broker : config.brokers) {
    for (const TenantSource& source : sources_of(broker)) {
      const std::string type = awaited_type(broker, source.configured);
      if (type.empty()) continue;
      const auto [types, is_new] = subscribed.try_emplace(source.tenant);
      if (is_new) types->second = subscribed_types(reader, source.tenant);
      if (types->second.contains(type)) continue;
      findings.push_back(finding_of("brokers", found::source_waits,
                                    {{"name", broker.name},
                                     {"tenant", source.tenant},
                                     {"source", text::in_quotes(source.name)},
                                     {"type", type}}));
    }
  }
  return findings;
}

}  // namespace stepd::daemon
