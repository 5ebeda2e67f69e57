#include <algorithm>
#include <system_error>

#include "host/executors/plugin_loader/plugin_registry.hpp"

/// How a build that has taken the place of another proves itself, or is rolled back (J14).
namespace stepd::plugin {

namespace {

const StepModule* step_of(const PluginBuild& build, std::string_view type) {
  const auto found =
      std::ranges::find(build.steps, type, [](const StepModule& step) { return step.type.name; });
  return found == build.steps.end() ? nullptr : &*found;
}

}  // namespace

void PluginRegistry::ended(const StepModule& step, engine::JobId job,
                           const engine::Outcome& outcome) const {
  if (!step.conduct || !step.conduct->ended(outcome)) return;
  if (!step.conduct->is_on_trial(settings_->now())) return;
  const auto root = settings_->root_of(job);
  if (!root || !step.conduct->count_bug_in(*root)) return;
  std::string file;
  {
    const std::shared_lock lock(readers_);
    for (const auto& [id, build] : loaded_) {
      if (build->module.hash == step.type.module) file = build->line.file;
    }
  }
  if (file.empty()) return;
  const std::string& message = outcome.error.message;
  std::string how = step.type.name + " crashed or threw in " +
                    std::to_string(StepConduct::trial_jobs) + " jobs (the last: job " +
                    engine::to_text(*root) + ": " + message.substr(0, message.find('\n')) + ")";
  {
    const std::lock_guard lock(failing_mutex_);
    if (!failing_.emplace(step.type.module, std::move(how)).second) return;
  }
  if (settings_->look_again) settings_->look_again(file);
}

/// What failed on trial is loaded no more, whatever file holds it.
void PluginRegistry::take_back_if_failing(const std::string& id, Loading& loading) {
  const auto loaded = loaded_.find(id);
  if (loaded == loaded_.end()) return;
  const Build failing = loaded->second;
  std::string how;
  {
    const std::lock_guard lock(failing_mutex_);
    const auto found = failing_.find(failing->module.hash);
    if (found == failing_.end()) return;
    how = found->second;
  }
  const Build before = replaced_build(id);
  if (!before) return;
  const std::string why = "holds build " + failing->line.version + " of " + id +
                          ", which was rolled back to " + before->line.version + ": " + how;
  const auto now = settings_->now();
  // In this order: whatever happens in between, one of them takes new jobs.
  record(before, std::nullopt);
  record(failing, now, why);
  back_[failing->module.hash] = {id, why, trial_since(*failing).value_or(now)};
  end_trial(*failing);
  make_earlier(failing, now, Standing::withdrawn, loading);
  const std::unique_lock lock(readers_);
  loaded_.erase(id);
}

std::map<std::string, engine::TimePoint> PluginRegistry::reinstatable() {
  const std::lock_guard one_at_a_time(loading_);
  std::map<std::string, engine::TimePoint> plugins;
  for (const auto& [id, build] : loaded_) {
    if (is_on_trial(*build)) plugins.emplace(id, trial_since(*build).value_or(began_));
  }
  for (const auto& [module, rollback] : back_) {
    engine::TimePoint& first = plugins.emplace(rollback.id, rollback.deployed_at).first->second;
    first = std::min(first, rollback.deployed_at);
  }
  return plugins;
}

PluginRegistry::Loading PluginRegistry::reinstate(const std::string& id,
                                                  engine::TimePoint asked_at) {
  const std::lock_guard one_at_a_time(loading_);
  std::set<engine::ModuleHash> trusted;
  for (const auto& [module, rollback] : back_) {
    if (rollback.id == id && rollback.deployed_at <= asked_at) trusted.insert(module);
  }
  for (ModuleRecord& stored : trusted.empty() ? std::vector<ModuleRecord>{} : records_in(folder_)) {
    if (!trusted.contains(stored.module.hash)) continue;
    stored.taken_back.clear();
    write_record(stored);
  }
  for (ModuleRecord& absent : records_) {
    if (trusted.contains(absent.module.hash)) absent.taken_back.clear();
  }
  for (const engine::ModuleHash module : trusted) back_.erase(module);
  const auto trust_loaded_build = [&] {
    const auto loaded = loaded_.find(id);
    if (loaded == loaded_.end()) return;
    const PluginBuild& build = *loaded->second;
    if (trusted.contains(build.module.hash) || trial_since(build) <= asked_at) end_trial(build);
  };
  Loading loading;
  // This prevents a rollback that is due, and afterwards a new trial of the reinstated build.
  trust_loaded_build();
  settle(id, loading);
  trust_loaded_build();
  publish(loading);
  record_conduct();
  return loading;
}

bool PluginRegistry::is_on_trial(const PluginBuild& build) const {
  return std::ranges::any_of(build.steps, [now = settings_->now()](const StepModule& step) {
    return step.conduct->is_on_trial(now);
  });
}

std::optional<engine::TimePoint> PluginRegistry::trial_since(const PluginBuild& build) {
  for (const StepModule& step : build.steps) {
    if (const auto since = step.conduct->trial_since()) return since;
  }
  return std::nullopt;
}

void PluginRegistry::end_trial(const PluginBuild& build) const {
  for (const StepModule& step : build.steps) step.conduct->end_trial();
  const std::lock_guard lock(failing_mutex_);
  failing_.erase(build.module.hash);
}

/// The build is to come back if the one in its place fails. In development, it is kept because it
/// says which file the plugin waits for.
bool PluginRegistry::stands_by(const Build& build) const {
  if (settings_->dev) return awaited_file(build->line.id) == build->line.file;
  const auto loaded = loaded_.find(build->line.id);
  return loaded != loaded_.end() && replaced_build(build->line.id) == build &&
         is_on_trial(*loaded->second);
}

/// The build before may be one of an earlier process.
void PluginRegistry::begin_trial(const PluginBuild& next, const PluginBuild* before) const {
  const auto is_next = [&next](const ModuleRecord& record) {
    return record.module.hash == next.module.hash;
  };
  if (const auto own = std::ranges::find_if(records_, is_next); own != records_.end()) {
    return recall_conduct(next, *own);
  }
  if (!rolls_back()) return;
  const auto last = std::ranges::find_if(records_, [&next](const ModuleRecord& record) {
    return record.id == next.line.id && record.took_jobs();
  });
  const auto had_succeeded = [&](const std::string& type) {
    if (!before) return last != records_.end() && std::ranges::count(last->succeeded, type) != 0;
    const StepModule* old = step_of(*before, type);
    return old && old->conduct->succeeded_last();
  };
  for (const StepModule& step : next.steps) {
    if (had_succeeded(step.type.name)) step.conduct->put_on_trial(settings_->now());
  }
}

void PluginRegistry::recall_conduct(const PluginBuild& build, const ModuleRecord& record) const {
  for (const StepModule& step : build.steps) {
    if (std::ranges::count(record.succeeded, step.type.name) != 0) step.conduct->had_succeeded();
    const bool on_trial = std::ranges::count(record.on_trial, step.type.name) != 0;
    if (on_trial && record.took_jobs() && record.trial_since && rolls_back()) {
      step.conduct->put_on_trial(*record.trial_since);
    }
  }
}

/// For the process after this one.
void PluginRegistry::record_conduct() const {
  try {
    for (const auto& [id, build] : loaded_) record(build, std::nullopt);
  } catch (const std::system_error&) {
    // The disk is full: what stands there is older, and costs a build no more than another trial.
    return;
  }
}

}  // namespace stepd::plugin
