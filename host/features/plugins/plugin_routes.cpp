#include <algorithm>
#include <climits>
#include <set>
#include <system_error>
#include <thread>

#include "base/http/text.hpp"
#include "host/executors/workers/workers.hpp"
#include "host/features/hosts/host_state.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/json_body.hpp"
#include "host/features/plugins/build_replay.hpp"
#include "host/features/plugins/plugin_control.hpp"
#include "host/features/routes.hpp"
#include "model/plugin_version.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::http {
namespace {

std::string standing_word(plugin::Standing standing) {
  switch (standing) {
    case plugin::Standing::loaded:
      return "loaded";
    case plugin::Standing::refused:
      return "refused";
    case plugin::Standing::replaced:
      return "replaced";
    case plugin::Standing::withdrawn:
      return "withdrawn";
  }
  return "";
}

api::PluginsPluginLibrary listed_library(const plugin::LibraryLine& library) {
  return {.file = library.file, .sha256 = library.sha256};
}

api::PluginsPlugin listed_plugin(const plugin::PluginLine& line) {
  return {.id = unless_empty(line.id),
          .version = unless_empty(line.version),
          .file = line.file,
          .module = unless_empty(line.module == engine::ModuleHash{} ? "" : to_text(line.module)),
          .sdk = unless_empty(line.sdk),
          .step_types = line.step_types,
          .state = standing_word(line.standing),
          .refused = unless_empty(line.refused),
          .in_process = line.in_process,
          .network = line.fence.network,
          .writes = line.fence.writes,
          .sha256 = unless_empty(line.sha256),
          .libraries = list_of(line.libraries, listed_library),
          .signed_by = unless_empty(line.signed_by),
          .warning = unless_empty(line.warning)};
}

PluginControl& plugin_control(const Scope& scope) {
  if (scope.settings.plugins != nullptr) return *scope.settings.plugins;
  refuse(503, "plugins_fixed", "the plugins of this server cannot be changed");
}

/// The build of a plugin that takes calls on one host.
using BuildOnHost = api::ReinstatementOtherHost;

std::vector<BuildOnHost> builds_on_other_hosts(const Scope& scope, const std::string& id) {
  std::vector<BuildOnHost> builds;
  storage::Hosts* hosts = scope.host.hosts();
  if (hosts == nullptr) return builds;
  const storage::HostList list = hosts->list();
  for (const storage::HostLine& host : list.hosts) {
    if (host.epoch == scope.host.epoch()) continue;
    const auto announced = hosts->catalogue(host.epoch);
    if (!announced) continue;
    const engine::Catalogue catalogue = engine::decode_catalogue(*announced);
    for (const auto& [name, type] : catalogue.types) {
      if (!type.plugin.starts_with(id + " ") || type.is_of_workers()) continue;
      builds.push_back({.host = reference_to(host, list),
                        .version = type.plugin.substr(id.size() + 1),
                        .module = to_text(type.module)});
      break;
    }
  }
  return builds;
}

/// The other hosts learn of a reinstatement within a second, and then have to load the build.
std::vector<BuildOnHost> once_hosts_agree(const Scope& scope, const std::string& id,
                                          const std::string& module) {
  constexpr std::chrono::milliseconds between_looks(250);
  constexpr int looks_max = 24;
  const auto agrees = [&module](const BuildOnHost& build) { return build.module == module; };
  std::vector<BuildOnHost> builds = builds_on_other_hosts(scope, id);
  for (int looks = 0; looks < looks_max && !std::ranges::all_of(builds, agrees); ++looks) {
    std::this_thread::sleep_for(between_looks);
    builds = builds_on_other_hosts(scope, id);
  }
  return builds;
}

/// A reinstated build can fail to load for another reason, which leaves the earlier one running.
void refuse_if_deployed_build_is_refused(const std::vector<plugin::PluginLine>& lines) {
  const auto loaded =
      std::ranges::find(lines, plugin::Standing::loaded, &plugin::PluginLine::standing);
  for (const plugin::PluginLine& line : lines) {
    if (line.standing != plugin::Standing::refused) continue;
    if (loaded == lines.end() || line.file == loaded->file ||
        engine::compare_versions(line.version, loaded->version) > 0) {
      refuse(409, "plugin_refused", "no rollback is in force now, but " + line.refused);
    }
  }
}

api::DeployPlanUnfit listed_unfit(const UnfitFunction& function) {
  return {.job = function.job == engine::JobId{} ? "" : engine::to_text(function.job),
          .tenant = function.tenant,
          .step = function.step,
          .step_type = function.type,
          .message = function.message};
}

}  // namespace

api::Plugins list_plugins(const Scope& scope, const api::ListPluginsRequest&) {
  api::Plugins list{.plugins = list_of(scope.host.plugins(), listed_plugin)};
  if (const PluginControl* plugins = scope.settings.plugins) {
    list.staging_folder = plugins->staging_folder().string();
  }
  return list;
}

api::DeployPlan check_plugin(const Scope& scope, const api::CheckPluginRequest& request) {
  const std::filesystem::path file = required_text("file", request.body.file, PATH_MAX);
  PluginControl& plugins = plugin_control(scope);
  if (file.is_absolute() || std::count(file.begin(), file.end(), "..") != 0) {
    invalid("bad_value", "/file",
            "must be a relative path within " + plugins.staging_folder().string());
  }
  std::optional<BuildReplay> replay;
  std::set<std::string> types;
  const plugin::Preview preview = [&](const plugin::ContainedPlugin& build) {
    for (const plugin::StepModule& step : build.description.steps) types.insert(step.type.name);
    replay = replay_in(build, scope.host);
  };
  const auto checked = plugins.check(plugins.staging_folder() / file,
                                     request.body.replay.value_or(false) ? preview : nullptr);
  if (const auto* refusal = std::get_if<plugin::Refusal>(&checked)) {
    refuse(409, "plugin_refused", refusal->sentence);
  }
  const auto& plan = std::get<plugin::DeployPlan>(checked);
  api::DeployPlan response{.id = plan.id,
                           .version = plan.version,
                           .module = to_text(plan.module),
                           .file = plan.target.string()};
  if (replay) {
    response.step_types.emplace(types.begin(), types.end());
    response.replayed = replay->functions;
    response.unfit = list_of(replay->unfit, listed_unfit);
  }
  return response;
}

api::Plugins rescan_plugins(const Scope& scope, const api::RescanPluginsRequest& request) {
  plugin_control(scope).rescan();
  return list_plugins(scope, request);
}

api::PluginRestart restart_plugin(const Scope& scope, const api::RestartPluginRequest& request) {
  const std::string& id = request.subject;
  bool is_here = false;
  for (const plugin::PluginLine& line : scope.host.plugins()) {
    if (line.id != id || line.standing == plugin::Standing::refused) continue;
    if (line.in_process) {
      refuse(409, "plugin_in_process",
             "plugin " + id + " runs in_process, so only a restart of stepd restarts it");
    }
    is_here = true;
  }
  std::set<std::string> hosts;
  for (BuildOnHost& build : builds_on_other_hosts(scope, id)) hosts.insert(std::move(build.host));
  std::set<std::string> names;
  workers::Workers* workers = scope.settings.workers;
  if (workers != nullptr) {
    for (const workers::WorkerLine& line : workers->list()) {
      if (line.plugin.name == id) names.insert(line.name);
    }
  }
  if (!is_here && hosts.empty() && names.empty()) {
    refuse(404, "no_such_plugin",
           "no host or worker runs a plugin " + in_quotes(id) + " (see: GET /v1/plugins)");
  }
  if (const std::string fault = is_here ? plugin_control(scope).restart(id) : ""; !fault.empty()) {
    refuse(409, "plugin_refused", "the old processes go on, because plugin " + id + " " + fault);
  }
  if (workers != nullptr) workers->restart_plugin(id);
  return {.id = id,
          .restarted = is_here,
          .other_hosts = {hosts.begin(), hosts.end()},
          .workers = {names.begin(), names.end()}};
}

api::Reinstatement reinstate_plugin(const Scope& scope,
                                    const api::ReinstatePluginRequest& request) {
  const std::string& id = request.subject;
  if (std::ranges::count(scope.host.plugins(), id, &plugin::PluginLine::id) == 0 &&
      builds_on_other_hosts(scope, id).empty()) {
    refuse(404, "no_such_plugin",
           "there is no plugin " + in_quotes(id) + " (see: GET /v1/plugins)");
  }
  api::Reinstatement response{.id = id};
  try {
    response.changed = plugin_control(scope).reinstate(id);
  } catch (const std::system_error& error) {
    refuse(507, "not_stored", std::string(error.what()) + "; make room, and try again");
  }
  std::vector<plugin::PluginLine> lines = scope.host.plugins();
  std::erase_if(lines, [&id](const plugin::PluginLine& line) { return line.id != id; });
  refuse_if_deployed_build_is_refused(lines);
  engine::ModuleHash loaded;
  for (const plugin::PluginLine& line : lines) {
    if (line.standing == plugin::Standing::loaded) loaded = line.module;
    response.plugins.emplace_back(api::to_json(listed_plugin(line)));
  }
  response.other_hosts = once_hosts_agree(scope, id, to_text(loaded));
  return response;
}

}  // namespace stepd::http
