#include "host/daemon/reload/config_changes.hpp"

#include <algorithm>
#include <boost/json/serialize.hpp>
#include <iterator>

#include "base/json/json_cursor.hpp"
#include "host/daemon/config.hpp"
#include "host/features/access/secret_text.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/hosts/store_config.hpp"
#include "model/http_connection.hpp"

namespace stepd::daemon {
namespace {

namespace json = boost::json;
using Kind = http::ConfigChange::Kind;

/// A database that an in-process plugin drives, or is to drive, stays as it is.
std::vector<DatabaseConfig> reloadable_databases(const Config& running, const Config& wanted,
                                                 const std::set<std::string>& in_process) {
  std::set<std::string> fixed;
  for (const Config* config : {&running, &wanted}) {
    for (const DatabaseConfig& each : config->databases) {
      if (in_process.contains(each.driver)) fixed.insert(each.name);
    }
  }
  const auto is_fixed = [&fixed](const DatabaseConfig& each) { return fixed.contains(each.name); };
  std::vector<DatabaseConfig> databases;
  std::ranges::copy_if(running.databases, std::back_inserter(databases), is_fixed);
  std::ranges::remove_copy_if(wanted.databases, std::back_inserter(databases), is_fixed);
  std::ranges::sort(databases, {}, &DatabaseConfig::name);
  return databases;
}

/// A table such as `[secret]`, which only holds named tables.
bool is_group(const json::value& value) {
  const json::object* table = value.if_object();
  return table != nullptr && !table->empty() &&
         std::ranges::all_of(*table, [](const auto& each) { return each.value().is_object(); });
}

std::string as_toml_key(const std::string& key) {
  constexpr std::string_view bare =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
  return key.find_first_not_of(bare) == key.npos ? key : text::in_quotes(key);
}

std::vector<http::ConfigChange> differences(const json::object& before, const json::object& after,
                                            const std::string& prefix) {
  std::set<std::string> keys;
  for (const auto& each : before) keys.emplace(each.key());
  for (const auto& each : after) keys.emplace(each.key());
  const json::value no_keys = json::object{};
  std::vector<http::ConfigChange> changes;
  for (const std::string& key : keys) {
    const std::string path = prefix + as_toml_key(key);
    const bool was_set = before.contains(key);
    const bool is_set = after.contains(key);
    const json::value& old_value = was_set ? before.at(key) : no_keys;
    const json::value& new_value = is_set ? after.at(key) : no_keys;
    const bool has_parts = was_set && is_set ? old_value.is_object() && new_value.is_object()
                                             : is_group(is_set ? new_value : old_value);
    if (has_parts) {
      std::ranges::move(differences(old_value.get_object(), new_value.get_object(), path + "."),
                        std::back_inserter(changes));
    } else if (was_set != is_set) {
      changes.push_back({.key = path, .kind = is_set ? Kind::added : Kind::removed});
    } else if (old_value != new_value && serialize(old_value) != serialize(new_value)) {
      // The texts are compared too, because `nan` differs from itself.
      changes.push_back({.key = path, .kind = Kind::changed});
    }
  }
  return changes;
}

/// The place and the value of each secret that the value names, as one text.
std::string secrets_in(const json::value& value, const plugin::SecretPlaces& places) {
  std::string found;
  if (const auto name = plugin::named_secret(value)) {
    const auto place = places.find(*name);
    if (place == places.end()) return {};
    const auto secret = plugin::read_secret(*name, place->second);
    const auto* content = std::get_if<std::string>(&secret);
    return json::serialize(json::array{place->second.file.string(), place->second.variable,
                                       content != nullptr ? *content : ""});
  }
  if (const auto* object = value.if_object()) {
    for (const auto& member : *object) found += secrets_in(member.value(), places);
  } else if (const auto* array = value.if_array()) {
    for (const auto& element : *array) found += secrets_in(element, places);
  }
  return found;
}

}  // namespace

Config reloadable_part(const Config& running, const Config& wanted,
                       const std::set<std::string>& in_process) {
  Config next = with_reloadable_keys(with_current_login(running), wanted);
  next.sso_source = wanted.sso_source;
  next.databases = reloadable_databases(running, wanted, in_process);
  if (in_process.contains(engine::http_plugin_id)) next.connections = running.connections;
  for (const std::string& id : in_process) {
    next.plugin.erase(id);
    if (running.plugin.contains(id)) next.plugin.emplace(id, running.plugin.at(id));
  }
  return next;
}

std::vector<http::ConfigChange> changes_between(const Config& before, const Config& after) {
  return differences(to_json(before), to_json(after), "");
}

std::map<std::string, PluginFingerprint> plugin_fingerprints(const Config& config) {
  std::map<std::string, PluginFingerprint> fingerprints;
  for (const auto& [id, table] : plugin_tables(config)) {
    fingerprints[id] = {.table = access::hash_of(json::serialize(table)),
                        .secrets = access::hash_of(secrets_in(table, config.secrets))};
  }
  return fingerprints;
}

}  // namespace stepd::daemon
