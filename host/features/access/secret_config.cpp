#include "host/features/access/secret_config.hpp"

#include <boost/json/array.hpp>
#include <boost/json/value.hpp>
#include <cstdlib>

#include "host/config/toml_reader.hpp"
#include "host/executors/plugin_loader/connectors.hpp"

namespace stepd::daemon {
namespace {

namespace json = boost::json;

/// Where systemd puts what LoadCredential= names.
constexpr const char* credentials_variable = "CREDENTIALS_DIRECTORY";

plugin::SecretPlace read_place(TomlReader& at, const std::filesystem::path& base) {
  const auto file = at.text("file");
  const auto variable = at.text("env");
  const auto credential = at.text("credential");
  if (int{file.has_value()} + int{variable.has_value()} + int{credential.has_value()} != 1) {
    at.note("file", "say where the secret is, with one of file, env and credential");
    return {};
  }
  if (file) return plugin::secret_file((base / *file).lexically_normal());
  if (variable) return {.file = {}, .variable = *variable};
  const char* const folder = std::getenv(credentials_variable);  // NOLINT(concurrency-mt-unsafe)
  if (credential && folder != nullptr) {
    return plugin::secret_file(std::filesystem::path(folder) / *credential);
  }
  at.note("credential",
          "there are no credentials: systemd hands them to a unit with LoadCredential=");
  return {};
}

void read_names(TomlReader& at, const char* key, std::vector<std::string>& names) {
  names = at.texts(key).value_or(names);
  for (const std::string& name : names) {
    if (name.find('*') != std::string::npos) at.note(key, name + " is a pattern: name each");
  }
}

/// `place` is what the value is called in messages.
void look_for_unknown(const json::value& value, const std::string& place, LoadedConfig& loaded) {
  if (const auto name = plugin::named_secret(value)) {
    if (const auto known = loaded.config.secrets.find(*name);
        known != loaded.config.secrets.end()) {
      if (place.starts_with("plugin.program.")) known->second.is_in_command = true;
      return;
    }
    loaded.problems.push_back({.place = place,
                               .key = {},
                               .message = "there is no secret " + in_quotes(*name) +
                                          ": say where it is in a table [secret." + *name + "]"});
  } else if (const auto* object = value.if_object()) {
    for (const auto& [key, member] : *object) {
      look_for_unknown(member, place + "." + std::string(key), loaded);
    }
  } else if (const auto* array = value.if_array()) {
    for (const auto& element : *array) look_for_unknown(element, place, loaded);
  }
}

}  // namespace

void read_secrets(TomlReader& at, Config& config, const std::filesystem::path& base) {
  at.each_table([&](const std::string& name, const toml::table&) {
    at.table(name, [&](TomlReader& table) {
      engine::SecretGrant& grant = (config.secrets[name] = read_place(table, base)).grant;
      read_names(table, "steps", grant.steps);
      read_names(table, "tenants", grant.tenants);
      config.secrets[name].is_for_webhooks = table.truth("webhooks").value_or(false);
    });
  });
}

void check_secrets(LoadedConfig& loaded) {
  const auto tables = loaded.config.plugin;
  for (const auto& [id, table] : tables) look_for_unknown(table, "plugin." + id, loaded);
  for (const auto& [name, table] : loaded.config.connections) {
    look_for_unknown(table, "connection." + name, loaded);
  }
  for (const auto& [id, table] : tables) {
    try {
      static_cast<void>(plugin::grants_of({{id, table}}, {}));
    } catch (const std::exception&) {
      loaded.problems.push_back(
          {.place = "plugin." + id,
           .key = {},
           .message = R"(tenants must be a list of names, such as ["shop"], or ["*"] for all)"});
    }
  }
}

std::string secret_tables(const Config& config) {
  std::string text;
  for (const auto& [name, place] : config.secrets) {
    text += "\n[secret." + in_quotes(name) + "]\n";
    text += place.variable.empty() ? "file = " + in_quotes(place.file.string())
                                   : "env = " + in_quotes(place.variable);
    text += "\nsteps = " + text_list(place.grant.steps) +
            "\ntenants = " + text_list(place.grant.tenants) + "\n";
    if (place.is_for_webhooks) text += "webhooks = true\n";
  }
  return text;
}

}  // namespace stepd::daemon
