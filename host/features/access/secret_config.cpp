#include <boost/json/array.hpp>
#include <boost/json/value.hpp>
#include <cstdlib>

#include "host/executors/plugin_loader/connectors.hpp"
#include "host/features/config_keys.hpp"

namespace stepd::daemon {
namespace {

namespace json = boost::json;
using plugin::SecretPlace;

/// Where systemd puts what LoadCredential= names.
constexpr const char* credentials_variable = "CREDENTIALS_DIRECTORY";

/// It is read after `file` and `env`. A credential is a file, and is printed as one.
void read_credential(TomlReader& at, std::string_view key, SecretPlace& place) {
  const auto credential = at.text(key);
  const char* const folder = std::getenv(credentials_variable);  // NOLINT(concurrency-mt-unsafe)
  if (int{!place.file.empty()} + int{!place.variable.empty()} + int{credential.has_value()} != 1) {
    at.note("file", "say where the secret is, with one of file, env and credential");
  } else if (!place.file.empty()) {
    place = plugin::secret_file(place.file);
  } else if (credential && folder != nullptr) {
    place = plugin::secret_file(std::filesystem::path(folder) / *credential);
  } else if (credential) {
    at.note(key, "there are no credentials: systemd hands them to a unit with LoadCredential=");
  }
}

std::string fault_of_granted_name(const std::string& name) {
  return name.contains('*') ? name + " is a pattern: name each" : "";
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

Keys<Config> secret_keys() {
  using engine::SecretGrant;
  const auto even_if_empty = [](const SecretPlace& place, Setting& key) {
    if (place.variable.empty()) key.value = place.file.string();
  };
  const Keys<SecretPlace> secret{
      Key{"file", &SecretPlace::file, file_path()}.shown(even_if_empty),
      {"env", &SecretPlace::variable, a_text()},
      {"credential", read_credential},
      keys_within(&SecretPlace::grant,
                  {{"steps", &SecretGrant::steps, list_of_texts(fault_of_granted_name)},
                   {"tenants", &SecretGrant::tenants, list_of_texts(fault_of_granted_name)}})
          .shared(),
      {"webhooks", &SecretPlace::is_for_webhooks, if_set(true_or_false())}};
  return {key_table<Config>("secret", {named_tables(&Config::secrets, secret)}).reloadable()};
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

}  // namespace stepd::daemon
