#pragma once

#include <string>
#include <vector>

#include "host/core/runtime/step_counters.hpp"

namespace stepd::http {

class MetricsPage;

/// This describes a named HTTP connection, with its calls on this host since the start.
struct ConnectionUsage {
  std::string name{};
  std::string url{};
  std::string login{};  // It is empty if the connection has none.
  std::vector<std::string> tenants{};
  runtime::StepCount count{};
};

void write_connection_usage(MetricsPage& page, const std::vector<ConnectionUsage>& connections);

}  // namespace stepd::http
