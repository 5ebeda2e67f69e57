#include "host/features/connectors/broker_config.hpp"

#include <boost/json/array.hpp>
#include <sstream>

#include "base/cel/expression.hpp"
#include "host/config/toml_reader.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/features/access/render_access.hpp"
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

std::string read_pattern(TomlReader& at, std::string_view key) {
  std::string pattern = at.text(key).value_or("");
  if (std::string fault = fault_in(expression::Expression::parse_text(pattern)); !fault.empty()) {
    at.note(key, std::move(fault));
  }
  return pattern;
}

std::string read_type(TomlReader& at, std::string_view key) {
  std::string type = read_pattern(at, key);
  if (has_placeholder(type)) {
    if (engine::is_dotted_name(type.substr(0, type.find("${")) + "x")) return type;
    at.note(key,
            "must begin with a fixed lower case word and a dot, or a publisher could reach every "
            "subscriber: \"shop.${body.type}\"");
  } else if (!type.empty() && !engine::is_message_type(type)) {
    at.note(key,
            "must name a type of messages, lower case words with dots between them: "
            "\"shop.ordered\"");
  }
  return type;
}

SourceRoute read_route(TomlReader& at, const toml::table& given) {
  SourceRoute route{.type = read_type(at, "type"),
                    .id = read_pattern(at, "id"),
                    .correlation = read_pattern(at, "correlation"),
                    .key = read_pattern(at, "key")};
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
  return route;
}

std::string read_condition(TomlReader& at) {
  const auto condition = at.text("if");
  if (!condition) return {};
  if (std::string fault = fault_in(expression::Expression::parse(*condition)); !fault.empty()) {
    at.note("if", std::move(fault));
  }
  return *condition;
}

std::string read_format(TomlReader& at) {
  const auto format = at.text("format");
  if (format && format != "json" && format != "text" && format != "bytes" &&
      format != "confluent" && format != "confluent_protobuf") {
    at.note("format", R"(must be "json", "text", "bytes", "confluent" or "confluent_protobuf")");
  }
  return format.value_or("");
}

/// TOML has times without quotes too, which `any` returns as text.
std::string read_start(TomlReader& at, const std::string& driver) {
  const auto given = at.any("start");
  if (!given) return {};
  std::string start = given->is_string() ? std::string(given->get_string()) : "";
  if (driver != "kafka") {
    at.note("start", "is only for Kafka topics: remove it");
  } else if (start != "earliest" && start != "latest" && !http::instant_or_date(start)) {
    at.note("start", R"(must be "earliest", "latest", a date such as "2030-12-31" or a time )"
                     R"(with its zone such as "2030-12-31T08:00:00Z")");
  }
  return start;
}

SourceOptions read_options(TomlReader& at, const SourceRoute& route, const std::string& driver) {
  SourceOptions options{.condition = read_condition(at),
                        .format = read_format(at),
                        .start = read_start(at, driver),
                        .waits_for_subscription = at.truth("wait_for_subscription")};
  if (options.waits_for_subscription == true &&
      (!route.key.empty() || has_placeholder(route.type))) {
    at.note("wait_for_subscription", "needs a fixed type, whose subscription it waits for");
  }
  return options;
}

void read_sources(TomlReader& at, const toml::table& sources, BrokerConfig& broker) {
  for (const auto& [key, node] : sources) {
    const std::string source(key.str());
    SourceRoute route;
    if (const toml::table* given = node.as_table()) {
      at.table(source, [&](TomlReader& table) {
        route = read_route(table, *given);
        SourceOptions options = read_options(table, route, broker.driver);
        if (options != SourceOptions{}) broker.options.emplace(source, std::move(options));
      });
    } else {
      route.type = read_type(at, source);
    }
    const bool is_fixed = !node.is_table() && !has_placeholder(route.type);
    broker.receive.emplace(source, is_fixed ? route.type : std::string(unrouted_type));
    if (!is_fixed) broker.routes.emplace(source, std::move(route));
  }
}

boost::json::object route_table(const SourceRoute& route) {
  boost::json::object table;
  if (!route.type.empty()) table["type"] = route.type;
  if (!route.id.empty()) table["id"] = route.id;
  if (!route.correlation.empty()) table["correlation"] = route.correlation;
  if (!route.key.empty()) table["key"] = route.key;
  return table;
}

void add_options(boost::json::object& table, const SourceOptions& options) {
  if (!options.condition.empty()) table["if"] = options.condition;
  if (!options.format.empty()) table["format"] = options.format;
  if (!options.start.empty()) table["start"] = options.start;
  if (const auto waits = options.waits_for_subscription) table["wait_for_subscription"] = *waits;
}

/// The plugin gets several addresses as lines of one text.
std::string read_addresses(TomlReader& at, const toml::table& all) {
  if (all.get_as<toml::array>("url") == nullptr) return at.text("url").value_or("");
  std::string lines;
  for (const std::string& url : at.texts("url").value_or(std::vector<std::string>{})) {
    lines += (lines.empty() ? "" : "\n") + url;
  }
  return lines;
}

boost::json::value addresses_of(const BrokerConfig& broker) {
  boost::json::array all;
  std::istringstream lines(broker.url);
  for (std::string url; std::getline(lines, url);) all.emplace_back(url);
  return all.size() == 1 ? all.front() : boost::json::value(all);
}

BrokerConfig read_broker(TomlReader& at, std::string name, const toml::table& all,
                         const std::filesystem::path& base) {
  BrokerConfig broker{.name = std::move(name),
                      .driver = at.text("driver").value_or(""),
                      .url = read_addresses(at, all),
                      .password_env = at.text("password_env").value_or("")};
  if (const auto file = at.text("password_file")) {
    broker.password_file = (base / *file).lexically_normal().string();
  }
  broker.client = at.text("client").value_or(broker.client);
  broker.tenants = at.texts("tenants").value_or(broker.tenants);
  at.table("receive", [&](TomlReader& table) {
    read_sources(table, *all.get_as<toml::table>("receive"), broker);
  });
  if (broker.driver.empty()) {
    at.note("driver",
            "is missing: name the plugin that speaks to it, \"rabbitmq\", \"redis\", \"nats\", "
            "\"mqtt\" or \"kafka\"");
  }
  if (broker.url.empty()) at.note("url", "is missing: say where the broker is");
  if (broker.tenants.empty()) at.note("tenants", "must name at least one");
  return broker;
}

}  // namespace

void read_brokers(TomlReader& at, Config& config, const std::filesystem::path& base) {
  at.each_table([&](const std::string& name, const toml::table& all) {
    at.table(name, [&](TomlReader& table) {
      config.brokers.push_back(read_broker(table, name, all, base));
    });
  });
}

boost::json::object broker_table(const BrokerConfig& broker) {
  boost::json::object table{{"driver", broker.driver}, {"url", addresses_of(broker)}};
  if (!broker.password_file.empty()) table["password_file"] = broker.password_file;
  if (!broker.password_env.empty()) table["password_env"] = broker.password_env;
  if (!broker.client.empty()) table["client"] = broker.client;
  table["tenants"] = boost::json::array(broker.tenants.begin(), broker.tenants.end());
  boost::json::object receive;
  for (const auto& [source, type] : broker.receive) receive[source] = type;
  for (const auto& [source, route] : broker.routes) receive[source] = route_table(route);
  for (const auto& [source, options] : broker.options) {
    add_options(receive[source].as_object(), options);
  }
  table["receive"] = std::move(receive);
  return table;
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
