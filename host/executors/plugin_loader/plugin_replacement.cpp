#include <algorithm>
#include <ranges>
#include <system_error>
#include <utility>

#include "host/executors/plugin_loader/connectors.hpp"
#include "host/executors/plugin_loader/plugin_libraries.hpp"
#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "host/executors/plugin_loader/plugin_start.hpp"

/// How a build takes the place of another, and for how long that one stays.
namespace stepd::plugin {

namespace {

/// A job may be made just after its build was replaced, by what was read just before.
constexpr std::chrono::minutes referred_to_for{1};

bool may_be_referred_to(engine::TimePoint replaced_at, std::optional<engine::TimePoint> oldest) {
  return oldest && *oldest <= replaced_at + referred_to_for;
}

/// Whether the file is in the folder of bundled plugins that was installed with this program.
bool is_installed(const std::filesystem::path& file) {
  std::error_code error;
  const auto program = std::filesystem::read_symlink("/proc/self/exe", error);
  const auto folder = program.parent_path() / STEPD_PLUGINS_FROM_PROGRAM;
  return !error && std::filesystem::equivalent(file.parent_path(), folder, error);
}

}  // namespace

/// The latest of this plugin that could be loaded again; null: there is none.
PluginRegistry::Build PluginRegistry::replaced_build(std::string_view id) const {
  const auto found = std::ranges::find_if(earlier_, [id](const Earlier& earlier) {
    return earlier.build->line.id == id && earlier.build->line.standing == Standing::replaced;
  });
  return found == earlier_.end() ? nullptr : found->build;
}

/// Records come first: a host that begins anew finds there what jobs refer to.
void PluginRegistry::make_current(const std::string& id, Build next, Loading& loading) {
  const auto found = loaded_.find(id);
  const Build before = found == loaded_.end() ? nullptr : found->second;
  if (next == before) return;
  const auto now = settings_->now();
  const bool has_run = next && std::ranges::find(earlier_, next, &Earlier::build) != earlier_.end();
  if (next && !has_run) begin_trial(*next, before.get());
  // One that takes jobs again after a restart needs no room for that.
  if (next && !took_jobs_before(next->module.hash)) record(next, std::nullopt);
  if (before) record(before, now);
  if (next && next->contained) next->contained->recall();
  if (next) retries_.forget(id);
  if (before) make_earlier(before, now, next ? Standing::replaced : Standing::withdrawn, loading);
  stand(id, next ? Standing::replaced : Standing::withdrawn);
  const std::unique_lock lock(readers_);
  std::erase_if(earlier_, [&](const Earlier& earlier) { return earlier.build == next; });
  if (next) {
    next->line.standing = Standing::loaded;
    loaded_[id] = next;
    loading.lines.push_back(next->line);
  } else {
    loaded_.erase(id);
  }
}

/// What jobs of an earlier build may expect goes by what becomes of the plugin.
void PluginRegistry::stand(const std::string& id, Standing standing) {
  const std::unique_lock lock(readers_);
  for (const Earlier& earlier : earlier_) {
    PluginLine& line = earlier.build->line;
    if (line.id != id) continue;
    line.standing = back_.contains(line.module) ? Standing::withdrawn : standing;
  }
}

void PluginRegistry::make_earlier(const Build& build, engine::TimePoint at, Standing standing,
                                  Loading& loading) {
  const std::unique_lock lock(readers_);
  build->line.standing = standing;
  loading.lines.push_back(build->line);
  earlier_.insert(earlier_.begin(), {build, at, loads_});
}

void PluginRegistry::retire_replaced() {
  const std::lock_guard one_at_a_time(loading_);
  for (const Earlier& earlier : earlier_) {
    if (earlier.build->contained) earlier.build->contained->retire();
  }
}

void PluginRegistry::record(const Build& build, std::optional<engine::TimePoint> replaced_at,
                            const std::string& taken_back) const {
  ModuleRecord record{.module = build->module,
                      .id = build->line.id,
                      .version = build->line.version,
                      .file = build->line.file,
                      .replaced_at = replaced_at,
                      .signed_by = build->line.signed_by,
                      .taken_back = taken_back,
                      .step_types = build->line.step_types};
  record.trial_since = trial_since(*build);
  for (const StepModule& step : build->steps) {
    if (step.conduct->succeeded_last()) record.succeeded.push_back(step.type.name);
    if (step.conduct->is_on_trial(settings_->now())) record.on_trial.push_back(step.type.name);
  }
  write_record(record);
}

namespace {

/// Of the plugin's builds the one that was replaced last; `records` have the latest last.
const ModuleRecord* last_before(const PluginBuild& loaded,
                                const std::vector<ModuleRecord>& records) {
  const ModuleRecord* last = nullptr;
  for (const ModuleRecord& each : records) {
    const bool is_another = each.id == loaded.line.id && each.module.hash != loaded.module.hash;
    if (is_another && each.taken_back.empty()) last = &each;
  }
  return last;
}

}  // namespace

PluginRegistry::Loading PluginRegistry::restore() {
  const std::lock_guard one_at_a_time(loading_);
  Loading loading;
  std::vector<ModuleRecord> records = std::exchange(records_, {});
  // The latest last, so that it comes to stand first.
  std::ranges::sort(records, {}, [](const ModuleRecord& each) {
    return each.replaced_at.value_or(engine::TimePoint::max());
  });
  for (const ModuleRecord& each : records) {
    const auto loaded = loaded_.find(each.id);
    if (loaded != loaded_.end() && loaded->second->module.hash == each.module.hash) continue;
    const bool file_is_there =
        !settings_->dev && each.took_jobs() && loaded == loaded_.end() && has_file(each);
    const bool may_come_back = loaded != loaded_.end() && is_on_trial(*loaded->second) &&
                               &each == last_before(*loaded->second, records);
    const auto replaced_at = each.replaced_at.value_or(settings_->now());
    if (!file_is_there && !may_come_back &&
        !may_be_referred_to(replaced_at, settings_->oldest_job)) {
      continue;
    }
    const Build build = remembered(each, loading);
    if (!build) {
      records_.push_back(each);  // it may come back when what is in its way is gone
      continue;
    }
    if (file_is_there && clash(*build).empty()) {
      make_current(each.id, build, loading);
    } else {
      Loading known;
      record(build, replaced_at, each.taken_back);
      make_earlier(build, replaced_at, Standing::withdrawn, known);
      stand(each.id, loaded != loaded_.end() ? Standing::replaced : Standing::withdrawn);
    }
  }
  publish(loading);
  record_conduct();
  tidy();
  return loading;
}

/// Why a changed file under a version that has run is refused; empty: it is not. The build that
/// takes jobs was accepted earlier, and a package's rebuild cannot be given a new version.
std::string PluginRegistry::same_version(const Candidate& candidate) const {
  if (settings_->dev || takes_jobs(candidate)) return {};
  const Module* other = nullptr;
  const auto is_another = [&](const std::string& id, const std::string& version,
                              const Module& module) {
    // The same file may gain libraries: stepd 1.0 kept none, and 1.1 only the linked ones.
    const auto is_kept = [&candidate](const LibraryLine& library) {
      return std::ranges::count(candidate.module.libraries, library) != 0;
    };
    if (module.sha256 == candidate.module.sha256 &&
        std::ranges::all_of(module.libraries, is_kept)) {
      return false;
    }
    other = &module;
    return id == candidate.note.id && version == candidate.note.version &&
           module.hash != candidate.module.hash;
  };
  const auto build_is = [&](const PluginBuild& build) {
    return is_another(build.line.id, build.line.version, build.module);
  };
  const bool found =
      std::ranges::any_of(loaded_, [&](const auto& each) { return build_is(*each.second); }) ||
      std::ranges::any_of(earlier_, [&](const auto& each) { return build_is(*each.build); }) ||
      std::ranges::any_of(records_, [&](const ModuleRecord& each) {
        return is_another(each.id, each.version, each.module) &&
               may_be_referred_to(each.replaced_at.value_or(began_), oldest_job_);
      });
  if (!found || is_installed(candidate.file)) return {};
  if (const auto change = library_change(*other, candidate.module); !change.empty()) {
    if (!candidate.without_extras.empty()) return candidate.without_extras;
    return candidate.file.string() + " " + change;
  }
  return sentence(candidate.file,
                  "is another build of " + candidate.note.id + " " + candidate.note.version +
                      " than the one that jobs have been given to",
                  "give it a version of its own, or start stepd with --dev while you try builds "
                  "out");
}

/// Files that only wait for the build whose version they bear to be forgotten.
std::vector<std::filesystem::path> PluginRegistry::kept_out() const {
  std::vector<std::filesystem::path> files;
  for (const auto& [file, known] : files_) {
    if (!same_version(known.candidate).empty()) files.push_back(file);
  }
  return files;
}

bool PluginRegistry::forget_builds(std::optional<engine::TimePoint> oldest) {
  std::set<std::filesystem::path> let_in;
  bool some = false;
  {
    const std::lock_guard one_at_a_time(loading_);
    record_conduct();
    const auto refused = kept_out();
    oldest_job_ = oldest;
    some = let_go_of_unreferred();
    std::ranges::set_difference(refused, kept_out(), std::inserter(let_in, let_in.end()));
    // A step type that they offer, too, may have been kept for one that was let go.
    for (const std::string& id : some ? ids_of_refused() : std::vector<std::string>{}) {
      for (const Candidate* candidate : candidates_of(id)) let_in.insert(candidate->file);
    }
  }
  if (settings_->look_again) std::ranges::for_each(let_in, settings_->look_again);
  return some;
}

bool PluginRegistry::let_go_of_unreferred() {
  {
    const std::unique_lock lock(readers_);
    std::vector<Earlier> kept;
    std::ranges::copy_if(earlier_, std::back_inserter(kept), [this](const Earlier& earlier) {
      return may_be_referred_to(earlier.replaced_at, oldest_job_) || stands_by(earlier.build);
    });
    if (kept.size() == earlier_.size()) return false;
    earlier_ = std::move(kept);
  }
  Loading loading;
  publish(loading);
  tidy();
  return true;
}

/// What others see of all this, at once.
void PluginRegistry::publish(Loading& loading) {
  auto next = std::make_shared<engine::Catalogue>(loader_.settings().configured());
  Steps steps;
  const auto offer = [&steps](const Build& build) {
    for (const StepModule& step : build->steps) {
      steps[step.type.name].push_back(std::shared_ptr<const StepModule>(build, &step));
    }
  };
  for (const auto& [id, build] : loaded_) {
    offer(build);
    for (const StepModule& step : build->steps) next->types.emplace(step.type.name, step.type);
  }
  for (const Earlier& earlier : earlier_) {
    offer(earlier.build);
    const bool withdrawn = earlier.build->line.standing == Standing::withdrawn;
    for (const StepModule& step : earlier.build->steps) {
      next->earlier[step.type.name].push_back({step.type, withdrawn});
    }
  }
  DescribedTypes described = add_described(*next, steps);
  add_connectors(*next, loader_.settings());
  loading.catalogue_changed = *next != *catalogue_;
  const std::unique_lock lock(readers_);
  const bool has_new_warning = described.warning != described_.warning;
  described_ = std::move(described);
  if (const auto remote = loaded_.find(remote_plugin_id);
      has_new_warning && remote != loaded_.end()) {
    loading.doubted.push_back(with_described(remote->second->line));
  }
  steps_ = std::move(steps);
  // One that is the same stays, so that nobody looks for what is new in it.
  if (loading.catalogue_changed) catalogue_ = std::move(next);
}

void PluginRegistry::tidy() const {
  std::set<std::filesystem::path> kept = loader_.crashed();
  const auto keep = [&kept](const Build& build) {
    kept.merge(build->module.files());
    kept.insert(record_file_of(build->module.file));
    kept.insert(crashed_file_of(build->module.file));
  };
  for (const auto& [id, build] : loaded_) keep(build);
  for (const Earlier& earlier : earlier_) keep(earlier.build);
  for (const ModuleRecord& each : records_) {
    kept.merge(each.module.files());
    kept.insert(record_file_of(each.module.file));
  }
  for (const auto& [file, known] : files_) {
    const Module& module = known.candidate.module;
    if (!back_.contains(module.hash)) continue;
    kept.merge(module.files());
    kept.insert(record_file_of(module.file));
  }
  folder_.remove_all_but(kept);
}

}  // namespace stepd::plugin
