#include <algorithm>
#include <utility>

#include "host/executors/plugin_loader/plugin_registry.hpp"

/// How running builds get another configuration. Each is started again from its copy, and the new
/// process takes the old one's place as a new build would.
namespace stepd::plugin {

PluginRegistry::Reconfigured PluginRegistry::reconfigure(const Reconfiguration& change) {
  const std::lock_guard one_at_a_time(loading_);
  return reconfigure_locked(change);
}

PluginRegistry::Reconfigured PluginRegistry::restart(const std::string& id) {
  const std::scoped_lock one_at_a_time(loading_);
  const RegistrySettings& present = loader_.settings();
  Reconfiguration same{present.configuration, present.secrets, present.databases, {id}};
  for (const auto& [name, description] : servers_) same.servers.insert(name);
  return reconfigure_locked(same);
}

PluginRegistry::Reconfigured PluginRegistry::reconfigure_locked(const Reconfiguration& change) {
  auto settings = std::make_shared<RegistrySettings>(loader_.settings());
  settings->configuration = change.configuration;
  settings->secrets = change.secrets;
  settings->databases = change.databases;
  if (settings_->other_hosts) other_hosts_ = settings_->other_hosts();

  const BuildLoader loader(settings);
  std::vector<std::pair<Build*, Build>> exchanges;
  const auto prepare = [&](Build& build, std::vector<ConfigurationRefusal>& refusals) {
    if (!build->contained || !change.plugins.contains(build->line.id)) return;
    Opened next = successor_of(*build, loader);
    if (auto* fact = std::get_if<std::string>(&next)) {
      refusals.push_back({build->line.id, build->line.version, std::move(*fact)});
    } else {
      exchanges.emplace_back(&build, std::get<Build>(std::move(next)));
    }
  };
  Reconfigured result;
  for (auto& [id, build] : loaded_) prepare(build, result.refusals);
  if (result.refusals.empty()) {
    for (Earlier& earlier : earlier_) prepare(earlier.build, result.refusals_of_replaced);
    loader_.use(std::move(settings));
    {
      const std::unique_lock lock(readers_);
      for (auto& [place, build] : exchanges) place->swap(build);
    }
    std::erase_if(servers_, [&](const auto& each) { return !change.servers.contains(each.first); });
    settle(ids_with_refused_files(change.plugins), result.loading);
    publish(result.loading);
    record_conduct();
  }
  // These are the old builds after an exchange, and the unused new ones after a refusal.
  for (const auto& [place, build] : exchanges) build->contained->retire();
  return result;
}

/// The configuration may decide which step types a plugin has.
PluginRegistry::Opened PluginRegistry::successor_of(const PluginBuild& build,
                                                    const BuildLoader& loader) const {
  Opened opened = loader.reopen(build);
  const auto* next = std::get_if<Build>(&opened);
  if (next == nullptr || (*next)->line.step_types == build.line.step_types) return opened;
  if (std::string fact = clash(**next); !fact.empty()) return fact;
  return opened;
}

/// Such a file may have been refused only because of the old configuration.
std::vector<std::string> PluginRegistry::ids_with_refused_files(
    const std::set<std::string>& ids) const {
  std::vector<std::string> found;
  for (const auto& [file, known] : files_) {
    const std::string& id = known.candidate.note.id;
    if (ids.contains(id) && refused_.contains(file.string())) found.push_back(id);
  }
  return found;
}

}  // namespace stepd::plugin
