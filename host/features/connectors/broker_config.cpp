#include "host/features/connectors/broker_config.hpp"

#include <algorithm>
#include <array>
#include <boost/json/array.hpp>
#include <sstream>

#include "base/cel/expression.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/features/config_keys.hpp"
#include "host/features/instant_or_date.hpp"
#include "model/database.hpp"

namespace stepd::daemon {
namespace {

/// Returns what is wrong with an expression of a source, or an empty string.
std::string fault_in(const std::variant<expression::Expression, expression::SyntaxError>& parsed) {
  if (const auto* error = std::get_if<expression::SyntaxError>(&parsed)) {
    return "has an error at byte " + std::to_string(error->offset + 1) + ": " + error->message;
  }
  for (const expression::Read& read : std::get<expression::Expression>(parsed).reads()) {
    const std::string& variable = read.path.front();
    if (variable == "body" || variable == "headers" || variable == "correlation") continue;
    return "reads " + in_quotes(variable) +
           ", and a source's expressions see only body, headers and correlation";
  }
  return {};
}

std::string fault_of_pattern(const std::string& pattern) {
  return fault_in(expression::Expression::parse_text(pattern));
}

std::optional<std::string> read_type(TomlReader& at, std::string_view key) {
  auto type = a_text(fault_of_pattern).read(at, key);
  if (!type) return type;
  if (has_placeholder(*type)) {
    if (engine::is_dotted_name(type->substr(0, type->find("${")) + "x")) return type;
    at.note(key,
            "must begin with a fixed lower case word and a dot, or a publisher could reach every "
            "subscriber: \"shop.${body.type}\"");
  } else if (!engine::is_message_type(*type)) {
    at.note(key,
            "must name a type of messages, lower case words with dots between them: "
            "\"shop.ordered\"");
  }
  return type;
}

void check_route(TomlReader& at, const SourceRoute& route) {
  const toml::table& given = at.source();
  if (!route.id.empty() && !has_placeholder(route.id)) {
    at.note("id", "must differ between messages: write a placeholder, such as \"${body.id}\"");
  }
  if (!given.contains("key") && !given.contains("type")) {
    at.note("type", "is missing: give a type to publish messages, or a key to send events");
  }
  for (const char* name : {"type", "correlation"}) {
    if (!given.contains("key") || !given.contains(name)) continue;
    at.note(name, "belongs to a message, but key makes an event: remove one of them");
  }
}

Keys<SourceRoute> keys_of_route() {
  return {{"type", &SourceRoute::type, Form<std::string>{read_type}},
          {"id", &SourceRoute::id, a_text(fault_of_pattern)},
          {"correlation", &SourceRoute::correlation, a_text(fault_of_pattern)},
          {"key", &SourceRoute::key, a_text(fault_of_pattern)},
          table_check(check_route)};
}

std::string fault_of_condition(const std::string& condition) {
  return fault_in(expression::Expression::parse(condition));
}

std::string fault_of_format(const std::string& format) {
  constexpr std::array formats{"json", "text", "bytes", "confluent", "confluent_protobuf"};
  if (std::ranges::contains(formats, format)) return {};
  return R"(must be "json", "text", "bytes", "confluent" or "confluent_protobuf")";
}

/// TOML has times without quotes too, which `any` returns as text.
Form<std::string> start_of_topic(const std::string& driver) {
  return {[driver](TomlReader& at, std::string_view key) -> std::optional<std::string> {
    const auto given = at.any(key);
    if (!given) return std::nullopt;
    std::string start = given->is_string() ? std::string(given->get_string()) : "";
    if (driver != "kafka") {
      at.note(key, "is only for Kafka topics: remove it");
    } else if (start != "earliest" && start != "latest" && !http::instant_or_date(start)) {
      at.note(key, R"(must be "earliest", "latest", a date such as "2030-12-31" or a time )"
                   R"(with its zone such as "2030-12-31T08:00:00Z")");
    }
    return start;
  }};
}

Keys<SourceOptions> keys_of_options(const std::string& driver) {
  return {{"if", &SourceOptions::condition, a_text(fault_of_condition)},
          {"format", &SourceOptions::format, a_text(fault_of_format)},
          {"start", &SourceOptions::start, start_of_topic(driver)},
          {"wait_for_subscription", &SourceOptions::waits_for_subscription, true_or_false()}};
}

void read_routed_source(TomlReader& at, const std::string& source, BrokerConfig& broker) {
  SourceRoute& route = broker.routes[source];
  SourceOptions options;
  read_keys(keys_of_route(), at, route);
  read_keys(keys_of_options(broker.driver), at, options);
  if (options.waits_for_subscription == true &&
      (!route.key.empty() || has_placeholder(route.type))) {
    at.note("wait_for_subscription", "needs a fixed type, whose subscription it waits for");
  }
  if (options != SourceOptions{}) broker.options.emplace(source, std::move(options));
}

void read_sources(TomlReader& at, std::string_view key, BrokerConfig& broker) {
  at.table(key, [&](TomlReader& sources) {
    for (const auto& [name, node] : sources.source()) {
      const std::string source(name.str());
      broker.receive[source] = unrouted_type;
      if (node.is_table()) {
        sources.table(source,
                      [&](TomlReader& table) { read_routed_source(table, source, broker); });
      } else if (auto type = read_type(sources, source).value_or(""); has_placeholder(type)) {
        broker.routes[source].type = std::move(type);
      } else {
        broker.receive[source] = std::move(type);
      }
    }
  });
}

void show_sources(const BrokerConfig& broker, Setting& key) {
  boost::json::object& sources = key.value.emplace_object();
  for (const auto& [source, type] : broker.receive) sources[source] = type;
  for (const auto& [source, route] : broker.routes) {
    Settings table = settings_of(keys_of_route(), route);
    if (broker.options.contains(source)) {
      table.append_range(settings_of(keys_of_options(broker.driver), broker.options.at(source)));
    }
    sources[source] = to_json(table);
  }
}

void copy_sources(BrokerConfig& to, const BrokerConfig& from) {
  to.receive = from.receive;
  to.routes = from.routes;
  to.options = from.options;
}

/// The plugin gets several addresses as lines of one text.
std::optional<std::string> read_addresses(TomlReader& at, std::string_view key) {
  if (!at.source()[key].is_array()) return at.text(key);
  std::string lines;
  for (const std::string& url : at.texts(key).value_or(std::vector<std::string>{})) {
    lines += (lines.empty() ? "" : "\n") + url;
  }
  return lines;
}

boost::json::value show_addresses(const std::string& urls) {
  boost::json::array all;
  std::istringstream lines(urls);
  for (std::string url; std::getline(lines, url);) all.emplace_back(url);
  return all.size() == 1 ? all.front() : boost::json::value(all);
}

void check_broker_table(TomlReader& at, const BrokerConfig& broker) {
  if (broker.driver.empty()) {
    at.note("driver",
            "is missing: name the plugin that speaks to it, \"rabbitmq\", \"redis\", \"nats\", "
            "\"mqtt\" or \"kafka\"");
  }
  if (broker.url.empty()) at.note("url", "is missing: say where the broker is");
  if (broker.tenants.empty()) at.note("tenants", "must name at least one");
}

Keys<BrokerConfig> keys_of_broker() {
  return {Key{"driver", &BrokerConfig::driver, a_text()}.shared(),
          {"url", &BrokerConfig::url, Form<std::string>{read_addresses, show_addresses}},
          {"password_file", &BrokerConfig::password_file, file_path()},
          {"password_env", &BrokerConfig::password_env, a_text()},
          Key{"client", &BrokerConfig::client, a_text()}.shared(),
          Key{"tenants", &BrokerConfig::tenants, list_of_texts()}.shared(),
          Key<BrokerConfig>{"receive", read_sources, show_sources}.shared(copy_sources),
          table_check(check_broker_table)};
}

}  // namespace

Keys<Config> broker_keys() {
  const auto named = [](TomlReader&, const std::string& name) {
    return BrokerConfig{.name = name};
  };
  const auto quote_keys = [](const Config&, Setting& table) {
    for (Setting& key : table.keys) key.is_quoted = true;
  };
  return {key_table<Config>(
      "broker", {named_tables(&Config::brokers, keys_of_broker(), named).shown(quote_keys)})};
}

boost::json::object broker_table(const BrokerConfig& broker) {
  return to_json(settings_of(keys_of_broker(), broker));
}

/// An MQTT broker drops what it has to keep for long, so its messages wait in the store.
std::string awaited_type(const BrokerConfig& broker, const std::string& source) {
  const auto route = broker.routes.find(source);
  const std::string& type =
      route == broker.routes.end() ? broker.receive.at(source) : route->second.type;
  const auto options = broker.options.find(source);
  const auto stated =
      options == broker.options.end() ? std::nullopt : options->second.waits_for_subscription;
  return stated.value_or(broker.driver != "mqtt") && !has_placeholder(type) ? type : "";
}

std::vector<TenantSource> sources_of(const BrokerConfig& broker) {
  std::vector<TenantSource> all;
  for (const auto& [source, type] : broker.receive) {
    for (const std::string& tenant : broker.tenants) {
      all.push_back({tenant, source, engine::for_tenant(source, tenant)});
      // A source that names no tenant belongs to the first one.
      if (!source.contains(engine::tenant_mark)) break;
    }
  }
  return all;
}

boost::json::object options_for_plugin(const BrokerConfig& broker) {
  boost::json::object all;
  for (const auto& [source, options] : broker.options) {
    boost::json::object table;
    if (!options.format.empty()) table["format"] = options.format;
    if (options.start == "latest") table["starts_at_end"] = true;
    if (const auto time = http::instant_or_date(options.start)) {
      table["start_unix_ms"] =
          std::chrono::floor<std::chrono::milliseconds>(time->time_since_epoch()).count();
    }
    if (!table.empty()) all[source] = std::move(table);
  }
  return all;
}

}  // namespace stepd::daemon
