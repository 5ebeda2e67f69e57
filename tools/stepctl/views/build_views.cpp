#include "tools/stepctl/views/build_views.hpp"

#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

std::string version_and_build(const json::object& plugin) {
  return text_at(plugin, "version") + " (build " + text_at(plugin, "module") + ")";
}

}  // namespace

std::string loaded_build_text(const json::object& plugin) {
  const std::string warning = text_at(plugin, "warning");
  return "plugin " + text_at(plugin, "id") + " " + version_and_build(plugin) +
         " is loaded: " + comma_list(list_at(plugin, "step_types")) + "\n" +
         (warning.empty() ? "" : "  warning: " + warning + "\n");
}

ExitCode view_reinstated(const Session& session, const Answered& answered) {
  Output& output = session.output;
  if (!true_at(answered.document, "changed")) {
    output.note("no build of " + text_at(answered.document, "id") +
                " was rolled back on this host\n");
  }
  for (const json::value& entry : list_at(answered.document, "plugins")) {
    const json::object& plugin = entry.as_object();
    const std::string state = text_at(plugin, "state");
    if (state == "loaded") output.print(loaded_build_text(plugin));
    if (state == "refused") output.say("warning: " + text_at(plugin, "refused") + "\n");
  }
  for (const json::value& entry : list_at(answered.document, "other_hosts")) {
    const json::object& other = entry.as_object();
    output.print("host " + text_at(other, "host") + " runs " + version_and_build(other) + "\n");
  }
  return ExitCode::done;
}

ExitCode view_restarted(const Session& session, const Answered& answered) {
  const std::string plugin = "plugin " + text_at(answered.document, "id");
  if (true_at(answered.document, "restarted")) {
    session.output.print(plugin + " is restarted; running calls finish in the old processes\n");
  }
  const auto print_asked = [&](std::string_view field, const std::string& who) {
    const json::array& names = list_at(answered.document, field);
    if (names.empty()) return;
    session.output.print(who + " were asked to restart " + plugin + ": " + comma_list(names) +
                         "\n");
  };
  print_asked("other_hosts", "these hosts");
  print_asked("workers", "these workers");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
