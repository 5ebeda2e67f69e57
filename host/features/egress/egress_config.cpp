#include "host/features/egress/egress_config.hpp"

#include <array>
#include <cerrno>
#include <cstdlib>
#include <system_error>

#include "base/network/egress_rule.hpp"
#include "host/features/config_keys.hpp"
#include "host/features/egress/cluster_listeners.hpp"
#include "host/features/egress/token_free_listeners.hpp"

namespace stepd::daemon {
namespace {

using AddressEntries = std::optional<std::vector<std::string>>;

constexpr std::array plugins_with_egress{"dtm", "grpc", "http", "long_request", "remote"};

/// Both lists must fit into one environment variable, which Linux limits to 128 KiB.
constexpr std::size_t address_entries_max = 2000;
constexpr std::size_t address_list_bytes_max = 40'000;

AddressEntries read_address_list(TomlReader& at, std::string_view key) {
  AddressEntries entries = at.texts(key);
  if (!entries) return entries;
  std::size_t bytes = 0;
  for (const std::string& entry : *entries) {
    const auto parsed = network::parse_address_pattern(entry);
    if (const auto* problem = std::get_if<std::string>(&parsed)) at.note(key, *problem);
    bytes += entry.size();
  }
  if (entries->size() > address_entries_max || bytes > address_list_bytes_max) {
    at.note(key, "has more than " + std::to_string(address_entries_max) + " entries or " +
                     std::to_string(address_list_bytes_max) + " bytes: join entries into ranges");
  }
  return entries;
}

std::string egress_table_name(const std::string& plugin) {
  return plugin.empty() ? "egress" : "egress." + plugin;
}

EgressConfig egress_table_of(const Config& config, const std::string& plugin) {
  const auto found = config.egress.find(plugin);
  return found == config.egress.end() ? EgressConfig{} : found->second;
}

/// The keys of one plugin's table, or of the general table if `plugin` is empty.
Key<Config> egress_keys_of(const std::string& plugin) {
  const Form<std::vector<std::string>> addresses{read_address_list};
  const Keys<EgressConfig> keys{
      {"allow", &EgressConfig::allow, addresses},
      {"deny", &EgressConfig::deny, addresses},
      {"allow_own_ports", &EgressConfig::allow_own_ports, true_or_false()}};
  Key<Config> all;
  all.names = names_of(keys);
  all.read = [=](TomlReader& at, Config& config) {
    EgressConfig table;
    read_keys(keys, at, table);
    if (table != EgressConfig{}) config.egress[plugin] = std::move(table);
  };
  all.show = [=](const Config& config) {
    return settings_of(keys, egress_table_of(config, plugin));
  };
  return all;
}

/// Throws std::runtime_error for an entry that is not valid.
std::vector<network::AddressPattern> patterns_of(const std::vector<std::string>& entries) {
  std::vector<network::AddressPattern> patterns;
  for (const std::string& entry : entries) {
    auto parsed = network::parse_address_pattern(entry);
    if (const auto* problem = std::get_if<std::string>(&parsed)) throw std::runtime_error(*problem);
    patterns.push_back(std::get<network::AddressPattern>(std::move(parsed)));
  }
  return patterns;
}

bool allows_own_ports(const Config& config, const std::string& plugin) {
  const bool in_general = egress_table_of(config, "").allow_own_ports.value_or(false);
  return egress_table_of(config, plugin).allow_own_ports.value_or(in_general);
}

void export_variable(const std::string& name, const std::string& value) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): see the contract of `export_egress_rules`.
  if (::setenv(name.c_str(), value.c_str(), 1) != 0) {
    throw std::system_error(errno, std::generic_category(), "setenv");
  }
}

/// A key in the plugin's table replaces that of the general table.
network::EgressRule egress_rule_of(const Config& config, const std::string& plugin,
                                   const TokenFreeListeners& listeners) {
  const EgressConfig general = egress_table_of(config, "");
  const EgressConfig own = egress_table_of(config, plugin);
  const auto list = [&](const std::string& key, AddressEntries EgressConfig::*field) {
    const bool is_own = (own.*field).has_value();
    const AddressEntries& entries = is_own ? own.*field : general.*field;
    return network::AddressList{
        .key = egress_table_name(is_own ? plugin : "") + "." + key,
        .entries = patterns_of(entries.value_or(std::vector<std::string>{}))};
  };
  network::EgressRule rule{.plugin = plugin,
                           .allow = list("allow", &EgressConfig::allow),
                           .deny = list("deny", &EgressConfig::deny)};
  if (!allows_own_ports(config, plugin)) {
    rule.own = patterns_of(listeners.patterns());
  }
  return rule;
}

}  // namespace

Keys<Config> egress_keys() {
  Keys<Config> keys{egress_keys_of("")};
  for (const char* plugin : plugins_with_egress) {
    keys.push_back(key_table<Config>(plugin, {egress_keys_of(plugin)}));
  }
  return {key_table("egress", keys)};
}

void export_egress_rules(const Config& config, const TokenFreeListeners& listeners) {
  for (const char* plugin : plugins_with_egress) {
    const std::string rule = network::encode(egress_rule_of(config, plugin, listeners));
    export_variable(network::egress_variable(plugin), rule);
    const bool guards_cluster = !config.store.url.empty() && !allows_own_ports(config, plugin);
    export_variable(network::cluster_listeners_variable(plugin),
                    guards_cluster ? ClusterListeners(config.state_dir).file().string() : "");
  }
}

}  // namespace stepd::daemon
