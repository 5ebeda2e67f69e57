#include "tools/stepctl/views/plugin_views.hpp"

#include <set>

#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

std::string version_and_build(const std::string& version, const std::string& module) {
  return version + " (build " + module + ")";
}

/// One that can bring the daemon down is told from the others.
Cell plugin_state_cell(const api::PluginsPlugin& plugin) {
  if (plugin.state == "refused") return {plugin.state, Tone::bad};
  if (plugin.state != "loaded") return {plugin.state, Tone::dim};
  if (plugin.in_process) return {"in process", Tone::warn};
  return {plugin.state, plugin.warning ? Tone::warn : Tone::good};
}

/// What it offers, and what is wrong with it.
std::string remark_on(const api::PluginsPlugin& plugin) {
  if (plugin.refused) return *plugin.refused;
  return comma_list(plugin.step_types) +
         (plugin.warning ? " (warning: " + *plugin.warning + ")" : "");
}

/// The API lists a rolled-back build as withdrawn, and its file as refused. The latter says why.
std::vector<api::PluginsPlugin> without_repeated_builds(std::vector<api::PluginsPlugin> plugins) {
  std::set<std::optional<std::string>> refused;
  for (const api::PluginsPlugin& plugin : plugins) {
    if (plugin.state == "refused") refused.insert(plugin.module);
  }
  std::erase_if(plugins, [&refused](const api::PluginsPlugin& plugin) {
    return plugin.state == "withdrawn" && refused.contains(plugin.module);
  });
  return plugins;
}

Table plugin_facts(const api::PluginsPlugin& plugin) {
  Table table({});
  add_line(table, "plugin", plugin.id.value_or(""), Tone::strong);
  add_line(table, "version", plugin.version.value_or(""));
  add_line(table, "state", plugin.state);
  add_line(table, "refused", plugin.refused.value_or(""), Tone::bad);
  add_line(table, "file", plugin.file);
  add_line(table, "warning", plugin.warning.value_or(""), Tone::warn);
  add_line(table, "network", plugin.network ? "" : "none");
  add_line(table, "writes to", comma_list(items_of(plugin.writes)));
  add_line(table, "signed by", plugin.signed_by.value_or(""));
  add_line(table, "module", plugin.module.value_or(""));
  add_line(table, "sha256", plugin.sha256.value_or(""));
  for (const auto& library : items_of(plugin.libraries)) add_line(table, "library", library.file);
  add_line(table, "sdk", plugin.sdk.value_or(""));
  add_line(table, "step types", comma_list(plugin.step_types));
  return table;
}

}  // namespace

std::string loaded_build_text(const api::PluginsPlugin& plugin) {
  return "plugin " + plugin.id.value_or("") + " " +
         version_and_build(plugin.version.value_or(""), plugin.module.value_or("")) +
         " is loaded: " + comma_list(plugin.step_types) + "\n" +
         (plugin.warning ? "  warning: " + *plugin.warning + "\n" : "");
}

std::string plugin_json(const Answer& list, std::size_t index) {
  return indented(text::child(text::child(list.body, "plugins"), std::to_string(index)));
}

ExitCode view_plugins(const Session& session, const Answered& answered) {
  const auto plugins = without_repeated_builds(answered.as<api::Plugins>().plugins);
  Table table({"PLUGIN", "VERSION", "STATE", "FILE", "STEP TYPES OR REASON"});
  std::string ids;
  for (const api::PluginsPlugin& plugin : plugins) {
    if (plugin.id) ids += escaped(*plugin.id) + "\n";
    table.add({{plugin.id.value_or("-")},
               {plugin.version.value_or("")},
               plugin_state_cell(plugin),
               {plugin.file, Tone::dim},
               {remark_on(plugin)}});
  }
  if (session.output.quiet()) {
    session.output.print(ids);
  } else if (plugins.empty()) {
    session.output.note(
        "no plugins (put a .so into <state>/plugins, or where stepd --plugins says)\n");
  } else {
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

ExitCode run(const Session& session, const ShowPlugin& command) {
  const Answer answer = session.client.get("/v1/plugins");
  const auto list = response_in<api::Plugins>(answer);
  if (!list) return refuse(session, answer);
  for (std::size_t at = 0; at < list->plugins.size(); ++at) {
    const api::PluginsPlugin& plugin = list->plugins[at];
    if (plugin.id.value_or("") != command.id) continue;
    session.output.print(session.json ? plugin_json(answer, at)
                                      : plugin_facts(plugin).text(session.output.out()));
    return ExitCode::done;
  }
  session.output.say(error_line("there is no plugin " + command.id + " (see: stepctl plugin list)",
                                session.output.err()));
  return ExitCode::refused;
}

ExitCode view_reinstated(const Session& session, const Answered& answered) {
  const auto result = answered.as<api::Reinstatement>();
  Output& output = session.output;
  if (!result.changed) output.note("no build of " + result.id + " was rolled back on this host\n");
  for (const api::Json& entry : result.plugins) {
    const auto plugin = api::from_json<api::PluginsPlugin>(entry.view());
    if (plugin.state == "loaded") output.print(loaded_build_text(plugin));
    if (plugin.state == "refused") output.say("warning: " + plugin.refused.value_or("") + "\n");
  }
  for (const auto& other : result.other_hosts) {
    output.print("host " + other.host + " runs " + version_and_build(other.version, other.module) +
                 "\n");
  }
  return ExitCode::done;
}

ExitCode view_restarted(const Session& session, const Answered& answered) {
  const auto result = answered.as<api::PluginRestart>();
  const std::string plugin = "plugin " + result.id;
  if (result.restarted) {
    session.output.print(plugin + " is restarted; running calls finish in the old processes\n");
  }
  const auto print_asked = [&](const std::vector<std::string>& names, const std::string& who) {
    if (names.empty()) return;
    session.output.print(who + " were asked to restart " + plugin + ": " + comma_list(names) +
                         "\n");
  };
  print_asked(result.other_hosts, "these hosts");
  print_asked(result.workers, "these workers");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
