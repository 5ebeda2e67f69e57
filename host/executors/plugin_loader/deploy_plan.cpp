#include "host/executors/plugin_loader/deploy_plan.hpp"

#include <algorithm>

#include "host/executors/plugin_loader/plugin_libraries.hpp"
#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "model/plugin_version.hpp"

namespace stepd::plugin {

std::variant<DeployPlan, Refusal> PluginRegistry::plan_deploy(const std::filesystem::path& staged,
                                                              const Preview& preview) {
  auto read = read_plugin_build(staged, Writers::host_only, [](const auto&) {});
  if (const auto* refusal = std::get_if<Refusal>(&read)) return *refusal;
  auto& file = std::get<PluginFile>(read);
  const Candidate candidate = candidate_from(file);
  const auto trust = judge_trust(settings_->trust, file, candidate.module);
  if (const auto* refusal = std::get_if<Refusal>(&trust)) return *refusal;

  const std::lock_guard one_at_a_time(loading_);
  const std::filesystem::path target = deploy_target(candidate);
  // Without libraries of its own, the plugin would pick up whatever lies in the plugin folder.
  for (const linkage::SystemLibrary& library : file.libraries.of_system) {
    std::error_code absent;
    if (!file.libraries.brought.empty() || library.expected_at.empty()) continue;
    if (!std::filesystem::exists(target.parent_path() / library.expected_at, absent)) continue;
    return Refusal{sentence(staged, "needs the library " + library.name,
                            "put it at " + (staged.parent_path() / library.expected_at).string())};
  }
  if (std::string obstacle = obstacle_to_deploy(candidate, target); !obstacle.empty()) {
    return Refusal{std::move(obstacle)};
  }
  if (preview) {
    std::string refusal = keep_copy(candidate);
    if (refusal.empty()) refusal = loader_.preview(candidate, preview);
    tidy();
    if (!refusal.empty()) return Refusal{std::move(refusal)};
  }
  return DeployPlan{.id = file.note.id,
                    .version = file.note.version,
                    .module = candidate.module.hash,
                    .target = target};
}

/// A build replaces its plugin's file whatever that is called, so that an older version loads too.
std::filesystem::path PluginRegistry::deploy_target(const Candidate& staged) const {
  const std::filesystem::path& folder = settings_->folders.front();
  for (const Candidate* known : candidates_of(staged.note.id)) {
    if (known->file == folder / known->file.filename()) return known->file;
  }
  return folder / staged.file.filename();
}

/// Returns why the build would not take calls from `target`, or would harm another plugin there.
std::string PluginRegistry::obstacle_to_deploy(const Candidate& staged,
                                               const std::filesystem::path& target) const {
  const std::string& id = staged.note.id;
  if (!is_plugin_name(target)) return sentence(staged.file, "is not named NAME.so", "rename it");
  std::error_code absent;
  std::vector<PluginLine> holders = lines();
  std::erase_if(holders, [&target](const PluginLine& line) {
    return line.file != target.string() ||
           (line.standing != Standing::loaded && line.standing != Standing::refused);
  });
  const auto is_foreign = [&id](const PluginLine& line) {
    return !line.id.empty() && line.id != id;
  };
  if (holders.empty() ? std::filesystem::exists(target, absent)
                      : std::ranges::any_of(holders, is_foreign)) {
    return sentence(staged.file, "would replace " + target.string() + ", which is not plugin " + id,
                    "rename your file, or remove that one");
  }
  if (const auto known = known_build(staged)) {
    if (const auto* refusal = std::get_if<std::string>(&*known)) return *refusal;
  }
  for (const Candidate* rival : candidates_of(id)) {
    if (settings_->followed.contains(rival->file)) {
      return sentence(staged.file,
                      "cannot be deployed to a daemon that follows " + rival->file.string(),
                      "build that file, or name another daemon with --server");
    }
    if (rival->file == target || back_.contains(rival->module.hash)) continue;
    if (engine::compare_versions(rival->note.version, staged.note.version) < 0) continue;
    return sentence(
        staged.file,
        "is no newer than " + id + " " + rival->note.version + " in " + rival->file.string(),
        "raise its version, or remove that file");
  }
  return {};
}

}  // namespace stepd::plugin
