#include "tools/stepctl/dev/plugin_report.hpp"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/plugin_views.hpp"

namespace stepd::stepctl {

PluginReport::PluginReport(const Session& session, std::vector<std::string> followed)
    : session_(session), followed_(std::move(followed)) {}

void PluginReport::poll() {
  const auto listing = response_in<api::Plugins>(session_.client.get("/v1/plugins"));
  if (!listing) return;
  Output& output = session_.output;
  std::set<std::string> current;
  const auto is_new = [&](const std::string& fact) {
    return current.insert(fact).second && !(reported_ && reported_->contains(fact));
  };
  for (const api::PluginsPlugin& plugin : listing->plugins) {
    if (!is_new(api::to_json(plugin))) continue;
    const bool is_shown = reported_ || std::ranges::count(followed_, plugin.file) != 0;
    if (plugin.state == "loaded" && is_shown) output.print(loaded_build_text(plugin));
    if (plugin.state != "refused") continue;
    output.say(error_line("plugin refused: " + plugin.refused.value_or(""), output.err()));
  }
  for (const std::string& file : followed_) {
    std::error_code unknown;
    const std::string marker = file + ".linking";
    const auto began = std::filesystem::last_write_time(marker, unknown);
    const auto long_ago = std::filesystem::file_time_type::clock::now() - std::chrono::seconds(5);
    if (!unknown && began < long_ago && is_new(marker)) {
      output.note(marker + " exists; the plugin is not reloaded until its build has succeeded\n");
    }
    if (std::filesystem::exists(file, unknown) || !is_new(file)) continue;
    output.note(file + " does not exist; its jobs wait until you build it\n");
  }
  reported_ = std::move(current);
}

}  // namespace stepd::stepctl
