#include <Poco/Exception.h>
#include <Poco/URI.h>

#include "host/features/config_keys.hpp"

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

std::optional<std::string> read_endpoint(TomlReader& at, std::string_view key) {
  auto endpoint = at.text(key).transform(whole_endpoint);
  if (endpoint == "") {
    at.note(key,
            "must be where a collector takes OTLP over HTTP, without a password: "
            "\"http://127.0.0.1:4318\"");
  }
  return endpoint;
}

}  // namespace

Keys<Config> monitoring_keys() {
  return {Key{"log_level", &Config::log_level, one_of({"debug", "info", "warn", "error", "off"})}
              .reloadable(),
          {"log_format", &Config::log_format, one_of({"text", "json"})},
          key_table("traces", &Config::traces,
                    {{"endpoint", &TracesConfig::endpoint, Form<std::string>{read_endpoint}},
                     {"ratio", &TracesConfig::ratio, fraction(0, 1)},
                     {"service", &TracesConfig::service, a_text()}})
              .shown_if([](const Config& config) { return !config.traces.endpoint.empty(); })};
}

}  // namespace stepd::daemon
