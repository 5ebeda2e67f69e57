#include "host/features/plugins/plugin_config.hpp"

#include <algorithm>
#include <array>

#include "host/features/config_keys.hpp"
#include "host/features/connectors/database_config.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;
using plugin::TrustSettings;

Form<std::vector<fs::path>> plugin_folders() {
  return {&TomlReader::paths, [](const std::vector<fs::path>& folders) {
            boost::json::array texts;
            for (const fs::path& folder : folders) texts.emplace_back(folder.string());
            return texts;
          }};
}

void read_in_process(TomlReader& at, std::string_view key, Config& config) {
  if (const auto ids = at.texts(key)) take_in_process(config, *ids);
}

void show_in_process(const Config& config, Setting& key) {
  key.value = as_stated(config.in_process);
  if (config.all_in_process) key.value.get_array().emplace_back("*");
}

/// These are in the order of plugin::SignaturePolicy.
constexpr std::array<std::string_view, 3> signature_policies{"off", "warn", "require"};

void read_policy(TomlReader& at, std::string_view key, TrustSettings& trust) {
  const auto word = at.text(key);
  if (!word) return;
  const auto found = std::ranges::find(signature_policies, *word);
  if (found == signature_policies.end()) return at.note(key, "must be off, warn or require");
  trust.signatures = static_cast<plugin::SignaturePolicy>(found - signature_policies.begin());
}

void show_policy(const TrustSettings& trust, Setting& key) {
  key.value = signature_policies.at(static_cast<std::size_t>(trust.signatures));
}

void read_public_keys(TomlReader& at, std::string_view key, TrustSettings& trust) {
  const auto files = at.paths(key).value_or(std::vector<fs::path>{});
  for (const fs::path& file : files) {
    auto public_key = plugin::read_public_key(file);
    if (const auto* fault = std::get_if<std::string>(&public_key)) {
      at.note(key, file.string() + " " + *fault);
    } else {
      trust.keys.push_back(std::get<plugin::PublicKey>(std::move(public_key)));
    }
  }
  if (files.empty() && trust.signatures != plugin::SignaturePolicy::off) {
    at.note(key, "must name the keys of those who sign plugins: keys = [\"build.pub\"]");
  }
}

void show_public_keys(const TrustSettings& trust, Setting& key) {
  boost::json::array& files = key.value.emplace_array();
  for (const plugin::PublicKey& each : trust.keys) files.emplace_back(each.file.string());
}

/// A plugin checks the keys of its table itself.
Keys<boost::json::object> keys_of_plugin() {
  Key<boost::json::object> key;
  key.names = {{"*"}};
  key.read = [](TomlReader& at, boost::json::object& table) { table = at.whole(); };
  key.show = quoted_settings;
  return {key};
}

}  // namespace

Keys<Config> plugin_keys() {
  return {
      {"plugins", &Config::plugins, plugin_folders()},
      keys_within(&Config::trust, {{"plugins_lock", &TrustSettings::lock, file_path()}}),
      {"plugins_auto_rollback", &Config::plugins_auto_rollback, true_or_false()},
      {"kill_after", &Config::kill_after, at_least(0s)},
      {"in_process", read_in_process, show_in_process},
      {"environment", &Config::environment, list_of_texts()},
      key_table(
          "signatures", &Config::trust,
          {{"policy", read_policy, show_policy}, {"keys", read_public_keys, show_public_keys}}),
      key_table<Config>("plugin", {named_tables(&Config::plugin, keys_of_plugin())}).reloadable()};
}

void take_in_process(Config& config, const std::vector<std::string>& ids) {
  config.in_process = {ids.begin(), ids.end()};
  config.all_in_process = config.in_process.erase("*") != 0;
}

std::vector<std::string> unclaimed(const Config& config,
                                   const std::vector<plugin::PluginLine>& plugins) {
  std::vector<std::string> tables;
  const auto look_for = [&](const std::string& id, std::string table) {
    if (std::ranges::contains(plugins, id, &plugin::PluginLine::id)) return;
    tables.push_back(std::move(table));
  };
  for (const auto& [id, values] : config.plugin) look_for(id, "plugin." + id);
  for (const auto& [id, limits] : config.process_of) look_for(id, "process." + id);
  for (const DatabaseConfig& each : config.databases) {
    if (!is_left_to_workers(each)) look_for(each.driver, "database." + each.name);
  }
  for (const BrokerConfig& each : config.brokers) look_for(each.driver, "broker." + each.name);
  return tables;
}

}  // namespace stepd::daemon
