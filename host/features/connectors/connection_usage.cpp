#include "host/features/connectors/connection_usage.hpp"

#include <algorithm>

#include "host/features/monitoring/metrics_page.hpp"
#include "host/features/monitoring/recent_calls.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {

void write_connection_usage(MetricsPage& page, const std::vector<ConnectionUsage>& connections) {
  page.family("connection_calls_total", "counter", "Ended calls of each named HTTP connection.");
  for (const ConnectionUsage& each : connections) {
    page.sample(calls_over({.count = each.count}).calls, {{"connection", each.name}});
  }
  page.family("connection_failures_total", "counter", "Failed calls of each named connection.");
  for (const ConnectionUsage& each : connections) {
    page.sample(calls_over({.count = each.count}).failed, {{"connection", each.name}});
  }
  page.family("connection_call_duration_seconds", "histogram",
              "How long the calls of each named connection took.");
  for (const ConnectionUsage& each : connections) {
    page.histogram(each.count.ran, {"connection", each.name});
  }
}

api::NamedConnections list_connections(const Scope& scope,
                                       const api::ListConnectionsRequest& /*request*/) {
  api::NamedConnections list;
  for (ConnectionUsage& each : scope.settings.connection_usage()) {
    const auto hidden = std::erase_if(
        each.tenants, [&](const std::string& tenant) { return !scope.caller.has_tenant(tenant); });
    if (each.tenants.empty()) continue;
    api::NamedConnectionsConnection line{.name = each.name,
                                         .url = each.url,
                                         .login = unless_empty(each.login),
                                         .tenants = each.tenants};
    if (hidden == 0) {
      const CallCount over = calls_over({.count = each.count});
      line.calls = over.calls;
      line.failed = over.failed;
    }
    list.connections.push_back(std::move(line));
  }
  return list;
}

}  // namespace stepd::http
