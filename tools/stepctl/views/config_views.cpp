#include "tools/stepctl/views/config_views.hpp"

namespace stepd::stepctl {

ExitCode view_config_reload(const Session& session, const Answered& answered) {
  const json::object& reload = answered.document;
  std::string lines;
  for (const json::value& each : list_at(reload, "changes")) {
    const json::object* change = each.if_object();
    if (change == nullptr) continue;
    lines.append("  ").append(text_at(*change, "change")).append(" ");
    lines.append(printable(text_at(*change, "key"))).append("\n");
  }
  if (const json::array& plugins = list_at(reload, "plugins"); !plugins.empty()) {
    lines += "  reconfigured plugins: " + printable(comma_list(plugins)) + "\n";
  }
  const std::string file = text_at(reload, "file");
  session.output.print("host " + printable(text_at(reload, "host")) + " reloaded " +
                       (file.empty() ? "its configuration, which has no file" : printable(file)) +
                       (lines.empty() ? ": nothing changed\n" : "\n") + lines);
  if (const json::array& keys = list_at(reload, "needs_restart"); !keys.empty()) {
    session.output.say("not in effect until stepd is restarted: " + printable(comma_list(keys)) +
                       "\n");
  }
  for (const json::value& warning : list_at(reload, "warnings")) {
    if (!warning.is_string()) continue;
    session.output.say("warning: " + printable(std::string_view(warning.get_string())) + "\n");
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
