#include "host/features/plugins/plugin_log.hpp"

#include <algorithm>
#include <array>

#include "base/json/json_cursor.hpp"
#include "host/config/log.hpp"
#include "host/features/plugins/plugin_config.hpp"
#include "host/features/plugins/step_server_watch.hpp"
#include "storage/store.hpp"

namespace stepd::daemon {
namespace {

using log::field;

constexpr const char* verb_of_builds = "plugin";

void log_doubt(const plugin::PluginLine& line) {
  if (line.warning.empty()) return;
  log::warn("plugin doubted plugin=" + line.id + field("reason", line.warning));
}

void log_line(const plugin::PluginLine& line) {
  const std::string build = " plugin=" + line.id + " version=" + line.version;
  switch (line.standing) {
    case plugin::Standing::loaded:
      log::info("plugin loaded" + build + " step_types=" + std::to_string(line.step_types.size()) +
                field("file", line.file));
      return log_doubt(line);
    case plugin::Standing::refused:
      return log::warn("plugin refused" + field("file", line.file) + field("reason", line.refused));
    case plugin::Standing::replaced:
      return log::info("plugin replaced" + build);
    case plugin::Standing::withdrawn:
      return log::warn("plugin withdrawn" + build + field("file", line.file));
  }
}

void log_unclaimed(const Config& config, const std::vector<plugin::PluginLine>& lines) {
  std::string loaded;
  for (const auto& line : lines) {
    if (line.standing == plugin::Standing::loaded) loaded += (loaded.empty() ? "" : " ") + line.id;
  }
  for (const auto& table : unclaimed(config, lines)) {
    log::warn("configuration of no plugin" + field("table", table) + field("loaded", loaded));
  }
}

void log_budgets_of_none(const Config& config, const engine::Catalogue& catalogue) {
  const auto servers = step_server_names(config);  // their types come later
  for (const auto& [type, budget] : config.budgets) {
    if (catalogue.find(type) != nullptr) continue;
    if (servers.contains(type.substr(0, type.find('.')))) continue;
    log::warn("budget of a step type that no loaded plugin offers" +
              field("table", "step." + type) + field("see", "stepctl step list"));
  }
}

/// An in_process plugin writes to the daemon's own stdout and stderr, which nothing filters.
void log_unredacted(const Config& config, const std::vector<plugin::PluginLine>& lines) {
  if (config.secrets.empty()) return;
  for (const auto& line : lines) {
    if (line.standing != plugin::Standing::loaded || !line.in_process) continue;
    log::warn("secrets are not redacted in what an in_process plugin prints" +
              field("plugin", line.id) + field("remedy", "use the SDK's log functions"));
  }
}

void log_no_plugins(const Config& config) {
  std::string folders;
  for (const auto& folder : config.plugins) {
    folders += (folders.empty() ? "" : " ") + folder.string();
  }
  log::warn("no plugin is loaded, and jobs wait until one is put there or a worker connects" +
            field("folders", folders));
}

access::Deed deed_of(const plugin::PluginLine& line) {
  constexpr std::array standings{"loaded", "refused", "replaced", "withdrawn"};
  const std::string build =
      line.id.empty() ? "" : " version=" + line.version + " sha256=" + line.sha256;
  return {.actor = "stepd",
          .verb = verb_of_builds,
          .object = line.id,
          .details = "file=" + line.file + build,
          .reason = line.refused,
          .outcome = standings.at(static_cast<std::size_t>(line.standing))};
}

/// A plugin, or a file that is none.
const std::string& subject_of(const access::Deed& deed) {
  return deed.object.empty() ? deed.details : deed.object;
}

std::vector<plugin::PluginLine> blotted_lines(std::vector<plugin::PluginLine> lines,
                                              runtime::CallSecrets& secrets) {
  for (plugin::PluginLine& line : lines) {
    line.refused = secrets.blotted(std::move(line.refused));
    line.warning = secrets.blotted(std::move(line.warning));
  }
  return lines;
}

/// The SDKs and the host put an error that nobody has caught into one of these fields. It may quote
/// the job's data, so only the job's own log gets it, which an erasure removes (D15).
bool has_error_text(std::string_view fields) {
  constexpr std::array names{"traceback", "stack", "error_message"};
  return std::ranges::any_of(names,
                             [&](const char* name) { return !text::child(fields, name).empty(); });
}

}  // namespace

decltype(plugin::RegistrySettings::log) log_of_plugins(const SharedSecrets& secrets) {
  return [secrets](std::string_view id, std::int32_t level, std::string_view message) {
    log::from_plugin(level, "plugin says" + field("plugin", id) +
                                field("text", secrets->blotted(std::string(message))));
  };
}

decltype(runtime::WorkFloor::log) log_of_calls(const SharedSecrets& secrets) {
  return [secrets](const runtime::CallLogLine& line) {
    const auto& request = line.request;
    std::string said = "step says job=" + engine::to_text(request.id.job) +
                       field("step", request.step) + " attempt=" + std::to_string(request.attempt) +
                       field("text", secrets->blotted(std::string(line.message)));
    if (!line.fields_json.empty()) {
      said += has_error_text(line.fields_json)
                  ? field("see", "stepctl job logs")
                  : " fields=" + secrets->blotted(log::on_one_line(line.fields_json));
    }
    said += " call=" + std::to_string(request.id.number);
    if (request.trace) said += field("trace", engine::trace_id_of(*request.trace));
    if (request.on_worker) return log::at_level(line.level, said);
    log::from_plugin(line.level, said);
  };
}

void log_loading(const plugin::PluginRegistry::Loading& loading, runtime::CallSecrets& secrets) {
  for (const auto& line : blotted_lines(loading.lines, secrets)) log_line(line);
  for (const auto& line : blotted_lines(loading.doubted, secrets)) log_doubt(line);
}

void log_what_lacks(const Config& config, const plugin::PluginRegistry& registry) {
  log_unclaimed(config, registry.lines());
  log_unredacted(config, registry.lines());
  log_budgets_of_none(config, *registry.catalogue());
  if (registry.catalogue()->types.empty() && step_server_names(config).empty())
    log_no_plugins(config);
}

BuildLog::BuildLog(access::Access& access, runtime::CallSecrets& secrets)
    : audit_(access.audit), secrets_(secrets) {
  try {
    for (const storage::AuditRow& row : access.store.deeds({.verb = verb_of_builds}, 1000)) {
      last_.emplace(subject_of(row.deed), row.deed);
    }
  } catch (const storage::StoreError& error) {
    log::warn("audit not read; see: stepctl doctor" + field("reason", error.what()));
  }
}

void BuildLog::tell(const plugin::PluginRegistry::Loading& loading) {
  log_loading(loading, secrets_);
  for (const auto& line : blotted(loading.lines)) {
    access::Deed deed = deed_of(line);
    if (std::exchange(last_[subject_of(deed)], deed) != deed) audit_.note(std::move(deed));
  }
}

std::vector<plugin::PluginLine> BuildLog::blotted(std::vector<plugin::PluginLine> lines) {
  return blotted_lines(std::move(lines), secrets_);
}

void log_restart(const std::string& plugin, const std::string& fault) {
  if (fault.empty()) return log::info("plugin restarted plugin=" + plugin);
  log::warn("plugin not restarted plugin=" + plugin + log::field("reason", "it " + fault));
}

}  // namespace stepd::daemon
