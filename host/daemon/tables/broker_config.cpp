#include "host/daemon/tables/broker_config.hpp"

#include <boost/json/array.hpp>

#include "host/daemon/toml_reader.hpp"
#include "host/definition/message_check.hpp"

namespace stepd::daemon {
namespace {

void read_sources(TomlReader& at, const toml::table& sources, BrokerConfig& broker) {
  for (const auto& [key, node] : sources) {
    const std::string source(key.str());
    const std::string type = at.text(source).value_or("");
    if (!type.empty() && !engine::is_message_type(type)) {
      at.note(source,
              "must name a type of messages, lower case words with dots between them: "
              "\"shop.ordered\"");
    }
    broker.receive.emplace(source, type);
  }
}

BrokerConfig read_broker(TomlReader& at, std::string name, const toml::table& all,
                         const std::filesystem::path& base) {
  BrokerConfig broker{.name = std::move(name),
                      .driver = at.text("driver").value_or(""),
                      .url = at.text("url").value_or(""),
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
            "is missing: name the plugin that speaks to it, \"rabbitmq\", \"redis\", \"nats\" or "
            "\"mqtt\"");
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
  boost::json::object table{{"driver", broker.driver}, {"url", broker.url}};
  if (!broker.password_file.empty()) table["password_file"] = broker.password_file;
  if (!broker.password_env.empty()) table["password_env"] = broker.password_env;
  table["client"] = broker.client;
  table["tenants"] = boost::json::array(broker.tenants.begin(), broker.tenants.end());
  boost::json::object receive;
  for (const auto& [source, type] : broker.receive) receive[source] = type;
  table["receive"] = std::move(receive);
  return table;
}

}  // namespace stepd::daemon
