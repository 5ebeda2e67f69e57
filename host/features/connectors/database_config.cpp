#include "host/features/connectors/database_config.hpp"

#include <algorithm>
#include <array>
#include <boost/json/array.hpp>
#include <boost/json/string.hpp>
#include <boost/json/value_from.hpp>

#include "host/config/toml_reader.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/connection_config.hpp"
#include "host/features/files/file_plugins.hpp"
#include "host/features/hosts/store_config.hpp"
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

DatabaseConfig read_database(TomlReader& at, std::string name, const std::filesystem::path& base) {
  const auto path = [&](std::string_view key) {
    const auto text = at.text(key);
    return text ? (base / *text).lexically_normal().string() : std::string{};
  };
  DatabaseConfig database{.name = std::move(name),
                          .driver = at.text("driver").value_or(""),
                          .file = path("file"),
                          .url = at.text("url").value_or(""),
                          .password_file = path("password_file"),
                          .password_env = at.text("password_env").value_or("")};
  database.sql_steps = at.truth("sql_steps").value_or(false);
  const bool is_of_each = database.name.find(engine::tenant_mark) != std::string::npos;
  database.outbox = at.truth("outbox");
  const std::vector<std::string> whose{"default"};
  database.tenants = at.texts("tenants").value_or(is_of_each ? std::vector<std::string>{} : whose);
  if (database.outbox == true && database.tenants.empty()) {
    at.note("outbox", "needs to know in whose databases to look: name them, tenants = [\"acme\"]");
  }
  database.read_only = at.truth("read_only").value_or(false);
  if (database.read_only && (database.outbox == true || database.driver == "mongodb")) {
    at.note("read_only", "is only for an SQL database without an outbox: remove it");
  }
  if (database.driver.empty()) {
    at.note("driver",
            "is missing: name the plugin that speaks to it, \"sqlite\", \"postgres\", "
            "\"mariadb\" (also for MySQL) or \"mongodb\"");
  }
  const std::string& place = database.file.empty() ? database.url : database.file;
  if (place.empty() && may_lack_address(database)) return database;
  if (database.file.empty() == database.url.empty()) {
    at.note("url", "say where the database is, with either file or url");
  }
  if (is_of_each && place.find(engine::tenant_mark) == std::string::npos) {
    at.note(database.file.empty() ? "url" : "file",
            "must hold {tenant}, as the name does: each tenant has a database of its own");
  }
  return database;
}

json::object as_json(const DatabaseConfig& database) {
  json::object object{{"name", database.name}, {"sql_steps", database.sql_steps}};
  if (database.outbox) object["outbox"] = *database.outbox;
  const auto put = [&object](std::string_view key, const std::string& value) {
    if (!value.empty()) object[key] = value;
  };
  put("file", database.file);
  put("url", database.url);
  put("password_file", database.password_file);
  put("password_env", database.password_env);
  // Plugins of releases up to 1.1 do not know this key.
  if (database.read_only) object["read_only"] = true;
  json::array tenants;
  for (const std::string& tenant : database.tenants) tenants.emplace_back(tenant);
  if (!tenants.empty()) object["tenants"] = std::move(tenants);
  return object;
}

}  // namespace

void read_databases(TomlReader& at, Config& config, const std::filesystem::path& base) {
  at.each_table([&](const std::string& name, const toml::table&) {
    at.table(name, [&](TomlReader& table) {
      config.databases.push_back(read_database(table, name, base));
    });
  });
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
    of_driver[each.driver].push_back(as_json(each));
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

std::string database_tables(const Config& config) {
  std::string text;
  for (const DatabaseConfig& each : config.databases) {
    const auto put = [&text](std::string_view key, const std::string& value) {
      if (!value.empty()) text += std::string(key) + " = " + in_quotes(value) + "\n";
    };
    text += "\n[database." + in_quotes(each.name) + "]\n";
    put("driver", each.driver);
    put("file", each.file);
    const std::string shown = without_password(each.url);
    if (shown == each.url) {
      put("url", shown);
    } else {
      text += "url = " + in_quotes(shown) + "  # password left out\n";
    }
    put("password_file", each.password_file);
    put("password_env", each.password_env);
    if (!each.tenants.empty()) {
      text += "tenants = [";
      for (const std::string& tenant : each.tenants) {
        text += (&tenant == &each.tenants.front() ? "" : ", ") + in_quotes(tenant);
      }
      text += "]\n";
    }
    text += std::string("sql_steps = ") + (each.sql_steps ? "true" : "false") + "\n";
    if (each.outbox) text += each.outbox == true ? "outbox = true\n" : "outbox = false\n";
    if (each.read_only) text += "read_only = true\n";
  }
  return text;
}

}  // namespace stepd::daemon
