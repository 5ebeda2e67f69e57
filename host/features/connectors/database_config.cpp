#include "host/features/connectors/database_config.hpp"

#include <algorithm>
#include <array>
#include <boost/json/array.hpp>
#include <boost/json/string.hpp>
#include <boost/json/value_from.hpp>

#include "host/features/config_keys.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/connection_config.hpp"
#include "host/features/files/file_plugins.hpp"
#include "model/http_connection.hpp"

namespace stepd::daemon {
namespace {

namespace json = boost::json;

/// Without an address, a worker's step DRIVER.committed answers the check-backs (P18).
bool may_lack_address(const DatabaseConfig& database) {
  constexpr std::array bundled{"sqlite", "postgres", "mariadb", "mongodb"};
  return !database.driver.empty() && database.outbox != true && !database.sql_steps &&
         std::ranges::find(bundled, database.driver) == bundled.end();
}

DatabaseConfig default_database(TomlReader& /*at*/, const std::string& name) {
  if (name.contains(engine::tenant_mark)) return {.name = name};
  return {.name = name, .tenants = {"default"}};
}

void check_database_table(TomlReader& at, const DatabaseConfig& database) {
  if (database.outbox == true && database.tenants.empty()) {
    at.note("outbox", "needs to know in whose databases to look: name them, tenants = [\"acme\"]");
  }
  if (database.read_only && (database.outbox == true || database.driver == "mongodb")) {
    at.note("read_only", "is only for an SQL database without an outbox: remove it");
  }
  if (database.driver.empty()) {
    at.note("driver",
            "is missing: name the plugin that speaks to it, \"sqlite\", \"postgres\", "
            "\"mariadb\" (also for MySQL) or \"mongodb\"");
  }
  const std::string& place = database.file.empty() ? database.url : database.file;
  if (place.empty() && may_lack_address(database)) return;
  if (database.file.empty() == database.url.empty()) {
    at.note("url", "say where the database is, with either file or url");
  }
  if (database.name.contains(engine::tenant_mark) && !place.contains(engine::tenant_mark)) {
    at.note(database.file.empty() ? "url" : "file",
            "must hold {tenant}, as the name does: each tenant has a database of its own");
  }
}

Keys<DatabaseConfig> keys_of_database() {
  return {Key{"driver", &DatabaseConfig::driver, a_text()}.shared(),
          {"file", &DatabaseConfig::file, file_path()},
          Key{"url", &DatabaseConfig::url, a_text()}.shown(
              [](const DatabaseConfig&, Setting& url) { leave_out_password(url); }),
          {"password_file", &DatabaseConfig::password_file, file_path()},
          {"password_env", &DatabaseConfig::password_env, a_text()},
          Key{"tenants", &DatabaseConfig::tenants, if_set(list_of_texts())}.shared(),
          Key{"sql_steps", &DatabaseConfig::sql_steps, true_or_false()}.shared(),
          Key{"outbox", &DatabaseConfig::outbox, true_or_false()}.shared(),
          // Plugins of releases up to 1.1 do not know this key.
          Key{"read_only", &DatabaseConfig::read_only, if_set(true_or_false())}.shared(),
          table_check(check_database_table)};
}

}  // namespace

Keys<Config> database_keys() {
  const auto databases = named_tables(&Config::databases, keys_of_database(), default_database);
  return {key_table<Config>("database", {databases}).reloadable()};
}

bool is_left_to_workers(const DatabaseConfig& database) {
  return database.file.empty() && database.url.empty();
}

bool may_have_outbox(const DatabaseConfig& database) {
  return database.outbox.value_or(!database.read_only && !is_left_to_workers(database));
}

void check_passwords(LoadedConfig& loaded) {
  const auto& seen = loaded.config.environment;
  const auto check = [&](const std::string& kind, const auto& all) {
    for (const auto& one : all) {
      const std::string& name = one.password_env;
      if (name.empty() || std::ranges::find(seen, name) != seen.end()) continue;
      loaded.problems.push_back({.place = kind + in_quotes(one.name),
                                 .key = "password_env",
                                 .message = "no plugin sees the variable " + name +
                                            ": add it to environment, or use password_file"});
    }
  };
  check("database.", loaded.config.databases);
  check("broker.", loaded.config.brokers);
}

std::vector<engine::Database> known_databases(const Config& config) {
  std::vector<engine::Database> databases;
  for (const DatabaseConfig& each : config.databases) {
    databases.push_back({.name = each.name, .driver = each.driver, .tenants = each.tenants});
  }
  return databases;
}

std::map<std::string, json::object, std::less<>> plugin_tables(const Config& config,
                                                               const std::string& client) {
  auto tables = config.plugin;
  for (const FilePlugin& each : file_plugins) {
    if (!config.files.empty()) tables[std::string(each.id)].emplace("files", config.files.string());
  }
  std::map<std::string, json::array> of_driver;
  for (const DatabaseConfig& each : config.databases) {
    json::object database = to_json(settings_of(keys_of_database(), each));
    database.erase("driver");
    database["name"] = each.name;
    of_driver[each.driver].push_back(std::move(database));
  }
  for (auto& [driver, databases] : of_driver) tables[driver]["databases"] = std::move(databases);
  std::map<std::string, json::array> brokers_of;
  for (const BrokerConfig& each : config.brokers) {
    json::object broker = broker_table(each);
    broker.erase("driver");
    broker["name"] = each.name;
    broker.emplace("client", client);
    broker["url"] = each.url;  // Several addresses stay lines of one text.
    broker["receive"] = json::value_from(each.receive);  // The host applies the routes.
    if (json::object options = options_for_plugin(each); !options.empty()) {
      broker["options"] = std::move(options);
    }
    brokers_of[each.driver].push_back(std::move(broker));
  }
  for (auto& [driver, brokers] : brokers_of) tables[driver]["brokers"] = std::move(brokers);
  if (!config.connections.empty()) {
    tables[engine::http_plugin_id]["connections"] = connections_for_plugin(config);
  } else if (tables.contains(engine::http_plugin_id)) {
    tables[engine::http_plugin_id].erase("connections");  // Only checked tables may stand there.
  }
  return tables;
}

}  // namespace stepd::daemon
