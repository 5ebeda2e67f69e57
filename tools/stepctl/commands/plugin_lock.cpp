#include <algorithm>
#include <string>
#include <vector>

#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

ExitCode run(const Session& session, const LockPlugins&) {
  const Answer answer = session.client.get("/v1/plugins");
  const auto listing = response_in<api::Plugins>(answer);
  if (!listing) return refuse(session, answer);
  std::vector<std::string> lines;
  json::array builds;
  for (const api::PluginsPlugin& plugin : listing->plugins) {
    if (!plugin.sha256 || plugin.refused) continue;
    const std::string id = plugin.id.value_or("");
    lines.push_back(id + " sha256:" + *plugin.sha256 + "\n");
    json::object build{{"id", id}, {"sha256", *plugin.sha256}};
    json::array libraries;
    for (const auto& library : items_of(plugin.libraries)) {
      libraries.push_back(json::object{{"file", library.file}, {"sha256", library.sha256}});
      std::string name = library.file;
      std::ranges::replace(name, '\n', ' ');
      lines.back().append(id).append(" sha256:" + library.sha256 + "  # " + name + "\n");
    }
    if (!libraries.empty()) build["libraries"] = std::move(libraries);
    builds.push_back(std::move(build));
  }
  if (session.json) {
    session.output.print(indented(one_line(json::object{{"builds", std::move(builds)}})));
    return ExitCode::done;
  }
  std::sort(lines.begin(), lines.end());
  std::string text;
  for (const std::string& line : lines) text += line;
  session.output.print(text);
  if (lines.empty()) session.output.note("no plugin is loaded: this lock allows none\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
