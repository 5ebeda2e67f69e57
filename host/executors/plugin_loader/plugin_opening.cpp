#include <algorithm>
#include <atomic>
#include <system_error>
#include <thread>
#include <utility>

#include "host/executors/plugin_loader/plugin_libraries.hpp"
#include "host/executors/plugin_loader/plugin_registry.hpp"

/// How a file that was judged good becomes a build.
namespace stepd::plugin {

namespace {

/// More than there are processors: while some wait for the disk, others run.
constexpr std::size_t opened_at_a_time = 8;

}  // namespace

/// Extra files neither get a plugin refused nor change a build that ran before this start (X80).
Candidate PluginRegistry::candidate_from(PluginFile& file) const {
  Module module = folder_.module_of(file);
  const auto extras = std::ranges::count_if(file.libraries.brought, &linkage::Library::is_extra);
  if (extras != 0) {
    // The extra files come last.
    Module linked =
        folder_.module_of(file.bytes, {module.libraries.begin(), module.libraries.end() - extras});
    auto trust = judge_trust(settings_->trust, file, module);
    if (!settings_->dev && recorded_at_start_.contains(linked.hash) &&
        !recorded_at_start_.contains(module.hash)) {
      leave_out_extras(file, sentence(file.path, "has run without them",
                                      "if it needs them, give it a new version"));
    } else if (auto* refusal = std::get_if<Refusal>(&trust)) {
      leave_out_extras(file, std::move(refusal->sentence));
    }
    if (!file.without_extras.empty()) module = std::move(linked);
  }
  return {.file = file.path,
          .note = file.note,
          .module = std::move(module),
          .without_extras = file.without_extras};
}

/// A library's name can end in .so too. If one is faulty, the plugin that needs it reports that.
void PluginRegistry::drop_refusals_of_libraries(Loading& loading) {
  const auto was_a_plugin = [this](const std::string& file) {
    const auto is_its = [&file](const auto& each) { return each.second->line.file == file; };
    return std::ranges::any_of(loaded_, is_its) ||
           std::ranges::count(records_, std::filesystem::path(file), &ModuleRecord::file) != 0;
  };
  std::set<std::string> libraries;
  for (const auto& [file, line] : refused_) {
    if (!line.id.empty() || was_a_plugin(file)) continue;
    const bool is_new = std::ranges::count(loading.lines, file, &PluginLine::file) != 0;
    if (libraries_.is_needed(file) || (is_new && is_plain_library(file))) libraries.insert(file);
  }
  std::erase_if(loading.lines, [&](const auto& line) { return libraries.contains(line.file); });
  const std::unique_lock lock(readers_);
  for (const std::string& file : libraries) refused_.erase(file);
}

/// Of each plugin of which nothing is loaded yet the file that comes first: it is opened whatever
/// becomes of the others, and waits for the disk and for a process of its own.
void PluginRegistry::open_ahead(const std::set<std::string>& ids) {
  std::vector<std::packaged_task<Opened()>> openings;
  for (const std::string& id : ids) {
    if (loaded_.contains(id) || !loader_.runs_apart(id)) continue;
    const auto candidates = candidates_of(id);
    if (candidates.empty() || known_build(*candidates.front())) continue;
    const Candidate& first = *candidates.front();
    openings.emplace_back([this, &first] { return open(first); });
    ahead_.emplace(first.module.hash, openings.back().get_future());
  }
  std::atomic<std::size_t> next = 0;
  const auto work = [&openings, &next] {
    for (auto at = next++; at < openings.size(); at = next++) openings[at]();
  };
  std::vector<std::jthread> others;
  try {
    const std::size_t together = std::min(opened_at_a_time, openings.size());
    while (others.size() + 1 < together) others.emplace_back(work);
  } catch (const std::system_error&) {
    // No more threads are to be had: those that there are open all of them.
  }
  work();
}

/// A build that has described itself, or a refusal.
PluginRegistry::Opened PluginRegistry::open(const Candidate& candidate) {
  if (auto refusal = keep_copy(candidate); !refusal.empty()) return refusal;
  return loader_.open(candidate);
}

PluginRegistry::Opened PluginRegistry::new_build(const Candidate& candidate) {
  auto ahead = ahead_.extract(candidate.module.hash);
  auto opened = ahead ? ahead.mapped().get() : open(candidate);
  auto* build = std::get_if<Build>(&opened);
  if (!build) return opened;
  if (const auto fact = clash(**build); !fact.empty()) return candidate.file.string() + " " + fact;
  if (!(*build)->contained) here_.push_back(*build);
  std::string refusal = loader_.start(*build, candidate);
  if (refusal.empty()) return opened;
  // A retry must not disturb a build that runs, and an init in this process cannot be repeated.
  const PluginLine& line = (*build)->line;
  if ((*build)->contained && (settings_->dev || !loaded_.contains(line.id))) {
    retries_.note(candidate.file, {line.id, line.module, line.step_types});
  }
  return refusal;
}

std::vector<std::filesystem::path> PluginRegistry::files_with_changed_libraries() const {
  std::vector<std::filesystem::path> files = libraries_.changed();
  for (auto& file : retries_.due()) files.push_back(std::move(file));
  return files;
}

/// Empty: the bytes that were judged are where builds are loaded from.
std::string PluginRegistry::keep_copy(const Candidate& candidate) const {
  auto read = read_plugin_build(candidate.file);
  auto* whole = std::get_if<PluginFile>(&read);
  if (whole && !candidate.without_extras.empty()) leave_out_extras(*whole, {});
  if (!whole || folder_.module_of(*whole).hash != candidate.module.hash) {
    return sentence(candidate.file, "changed while it was looked at",
                    "it is looked at again once it is whole");
  }
  try {
    folder_.keep(candidate.module, *whole);
    return {};
  } catch (const std::system_error& error) {
    return sentence(candidate.file, std::string("cannot be copied: ") + error.what(),
                    "free disk space, then deploy the file again");
  }
}

}  // namespace stepd::plugin
