#include "host/executors/plugin_loader/described_steps.hpp"

#include <algorithm>
#include <utility>

#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::plugin {
namespace {

void add_warning(std::string& warnings, std::string_view warning) {
  if (!warning.empty()) warnings.append(warnings.empty() ? "" : "; ").append(warning);
}

/// The described type as the build of `entry` runs it.
engine::StepType in_build_of(const engine::StepType& entry, engine::StepType described) {
  described.plugin = entry.plugin;
  described.module = entry.module;
  return described;
}

/// "bank 1.0.0 on host b"; empty: no other host has the type from a plugin other than `remote`.
std::string owner_elsewhere(const std::vector<OtherHost>& hosts, const std::string& type) {
  for (const OtherHost& host : hosts) {
    const engine::StepType* other = host.catalogue.find(type);
    if (other != nullptr && engine::plugin_id_of(*other) != remote_plugin_id) {
      return std::string(other->plugin).append(" on host ").append(host.name);
    }
  }
  return {};
}

std::string owned_by(const std::string& server, const std::string& type, const std::string& owner) {
  return "step server " + server + " describes the step type " + type + ", which the plugin " +
         owner + " offers already; rename or remove one of the two";
}

}  // namespace

std::optional<PluginRegistry::Loading> PluginRegistry::describe_server(
    const std::string& server, const ServerDescription& description) {
  const std::lock_guard one_at_a_time(loading_);
  ServerDescription& known = servers_[server];
  if (known == description && !described_.clashes_with_other_host) return std::nullopt;
  known = description;
  if (settings_->other_hosts) other_hosts_ = settings_->other_hosts();
  const std::string warning_before = described_.warning;
  Loading loading;
  publish(loading);
  if (!loading.catalogue_changed && described_.warning == warning_before) return std::nullopt;
  return loading;
}

/// Puts the described types in the place of the two internal ones, for each build of `remote`.
/// Plugins come first, so that a type has the same owner after a restart.
PluginRegistry::DescribedTypes PluginRegistry::add_described(engine::Catalogue& catalogue,
                                                             Steps& steps) const {
  catalogue.types.erase(std::string(describe_server_type));
  catalogue.earlier.erase(std::string(describe_server_type));
  const auto loaded = catalogue.types.extract(std::string(call_server_type));
  const auto earlier = catalogue.earlier.extract(std::string(call_server_type));
  const auto entries = steps.find(call_server_type);
  if (entries == steps.end()) return {};
  const auto add = [&](const engine::StepType& type) {
    if (loaded) catalogue.types.emplace(type.name, in_build_of(loaded.mapped(), type));
    if (earlier) {
      for (const engine::EarlierBuild& build : earlier.mapped()) {
        catalogue.earlier[type.name].push_back({in_build_of(build.type, type), build.withdrawn});
      }
    }
    for (const auto& entry : entries->second) {
      auto step = std::make_shared<StepModule>(*entry);
      step->type = in_build_of(entry->type, type);
      step->conduct = nullptr;  // a server's failures must not roll the plugin back
      steps[type.name].push_back(std::move(step));
    }
  };
  DescribedTypes described;
  for (const auto& [server, description] : servers_) {
    add_warning(described.warning, description.problem);
    for (const engine::StepType& type : description.types) {
      const engine::StepType* here = catalogue.find(type.name);
      const std::string owner = here ? here->plugin : owner_elsewhere(other_hosts_, type.name);
      if (owner.empty()) {
        add(type);
        described.names.push_back(type.name);
        continue;
      }
      add_warning(described.warning, owned_by(server, type.name, owner));
      if (here == nullptr) described.clashes_with_other_host = true;
    }
  }
  return described;
}

/// The line as operators see it.
PluginLine PluginRegistry::with_described(PluginLine line) const {
  if (std::erase(line.step_types, call_server_type) == 0) return line;
  std::erase(line.step_types, describe_server_type);
  line.step_types.insert(line.step_types.end(), described_.names.begin(), described_.names.end());
  std::ranges::sort(line.step_types);
  if (line.standing == Standing::loaded) add_warning(line.warning, described_.warning);
  return line;
}

}  // namespace stepd::plugin
