#include "host/features/monitoring/traces_config.hpp"

#include <Poco/Exception.h>
#include <Poco/URI.h>

#include "host/config/toml_reader.hpp"

namespace stepd::daemon {
namespace {

/// With OTLP's own path where it has none; empty: it is no address of a collector.
std::string whole_endpoint(const std::string& text) {
  try {
    Poco::URI address(text);
    const bool is_http = address.getScheme() == "http" || address.getScheme() == "https";
    if (!is_http || address.getHost().empty() || !address.getUserInfo().empty()) return {};
    if (address.getPath().size() <= 1) address.setPath("/v1/traces");
    return address.toString();
  } catch (const Poco::SyntaxException&) {
    return {};
  }
}

}  // namespace

void read_traces(TomlReader& at, TracesConfig& traces) {
  if (const auto endpoint = at.text("endpoint")) {
    traces.endpoint = whole_endpoint(*endpoint);
    if (traces.endpoint.empty()) {
      at.note("endpoint",
              "must be where a collector takes OTLP over HTTP, without a password: "
              "\"http://127.0.0.1:4318\"");
    }
  }
  traces.ratio = at.fraction("ratio", 0, 1).value_or(traces.ratio);
  traces.service = at.text("service").value_or(traces.service);
}

std::string traces_table(const TracesConfig& traces) {
  if (traces.endpoint.empty()) return {};
  return "\n[traces]\nendpoint = " + in_quotes(traces.endpoint) +
         "\nratio = " + decimal(traces.ratio) + "\nservice = " + in_quotes(traces.service) + "\n";
}

}  // namespace stepd::daemon
