#include "host/features/connectors/connection_usage.hpp"

#include <algorithm>

#include "base/json/json_writer.hpp"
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

Answer list_connections(const Scope& scope, Request&) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("connections");
  json.begin_array();
  for (ConnectionUsage& each : scope.settings.connection_usage()) {
    const auto hidden = std::erase_if(
        each.tenants, [&](const std::string& tenant) { return !scope.caller.has_tenant(tenant); });
    if (each.tenants.empty()) continue;
    json.begin_object();
    json.member("name", each.name);
    json.member("url", each.url);
    json.member_or_null("login", each.login);
    json.key("tenants");
    json.begin_array();
    for (const std::string& tenant : each.tenants) json.text(tenant);
    json.end_array();
    if (hidden == 0) {
      const CallCount over = calls_over({.count = each.count});
      json.member("calls", over.calls);
      json.member("failed", over.failed);
    }
    json.end_object();
  }
  json.end_array();
  json.end_object();
  return reply;
}

}  // namespace stepd::http
