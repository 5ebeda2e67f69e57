#include "host/executors/plugin_loader/plugin_registry.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <ranges>
#include <system_error>
#include <utility>

#include "host/executors/plugin_loader/plugin_libraries.hpp"
#include "host/executors/plugin_loader/plugin_start.hpp"
#include "model/plugin_version.hpp"

namespace stepd::plugin {

namespace {

PluginLine refused_line(const Candidate& candidate, std::string why) {
  PluginLine line;
  line.file = candidate.file.string();
  line.id = candidate.note.id;
  line.version = candidate.note.version;
  line.module = candidate.module.hash;
  line.sha256 = candidate.module.sha256;
  line.libraries = candidate.module.libraries;
  line.refused = std::move(why);
  return line;
}

/// Of the file and, where it is reached by a link, of that.
std::array<std::int64_t, 4> mark_of(const std::filesystem::path& file) {
  struct stat of_file {};
  struct stat of_name {};
  ::stat(file.c_str(), &of_file);
  ::lstat(file.c_str(), &of_name);
  const auto modified = [](const struct stat& facts) {
    return std::int64_t{facts.st_mtim.tv_sec} * 1'000'000'000 + facts.st_mtim.tv_nsec;
  };
  return {static_cast<std::int64_t>(of_file.st_ino), modified(of_file),
          static_cast<std::int64_t>(of_name.st_ino), modified(of_name)};
}

std::string passed_over(const Candidate& candidate, const PluginBuild& taken) {
  const std::string that = "plugin " + taken.line.id + " is loaded as version " +
                           taken.line.version + " from " + taken.line.file;
  if (candidate.module.hash == taken.module.hash) {
    return sentence(candidate.file, "is the same build once more: " + that,
                    "remove one of the two");
  }
  return sentence(candidate.file,
                  "holds version " + candidate.note.version + ", which is no newer: " + that,
                  "remove the one you do not want");
}

}  // namespace

PluginRegistry::PluginRegistry(RegistrySettings settings)
    : settings_(std::make_shared<const RegistrySettings>(std::move(settings))),
      folder_(settings_->modules),
      loader_(settings_),
      records_(records_in(folder_)),
      began_(settings_->now()),
      oldest_job_(settings_->oldest_job),
      catalogue_(std::make_shared<const engine::Catalogue>(settings_->configured())) {
  for (const ModuleRecord& record : records_) {
    recorded_at_start_.insert(record.module.hash);
    if (record.taken_back.empty()) continue;
    const auto deployed_at = record.trial_since.value_or(record.replaced_at.value_or(began_));
    back_.emplace(record.module.hash, Rollback{record.id, record.taken_back, deployed_at});
  }
}

PluginRegistry::~PluginRegistry() = default;

PluginRegistry::Loading PluginRegistry::load(const std::vector<std::filesystem::path>& files) {
  const std::lock_guard one_at_a_time(loading_);
  Loading loading;
  if (settings_->other_hosts) other_hosts_ = settings_->other_hosts();
  std::vector<std::string> ids;
  for (const auto& file : files) look_at(file, ids, loading);
  std::vector<std::filesystem::path> gone;
  for (const auto& [file, known] : files_) {
    if (is_gone(file)) gone.push_back(file);
  }
  for (const auto& file : gone) look_at(file, ids, loading);
  drop_refusals_of_libraries(loading);
  open_ahead({ids.begin(), ids.end()});
  settle(ids, loading);
  ahead_.clear();
  const bool made_way =
      std::ranges::any_of(files, is_gone) ||
      std::ranges::any_of(loading.lines, [](const PluginLine& line) {
        return line.standing == Standing::replaced || line.standing == Standing::withdrawn;
      });
  if (made_way) settle(ids_of_refused(), loading);
  ++loads_;
  publish(loading);
  return loading;
}

/// Of plugins that have files and of which none is loaded: another one may have stood in the way.
std::vector<std::string> PluginRegistry::ids_of_refused() const {
  std::vector<std::string> ids;
  for (const auto& [file, known] : files_) {
    const std::string& id = known.candidate.note.id;
    if (!loaded_.contains(id)) ids.push_back(id);
  }
  return ids;
}

void PluginRegistry::settle(std::vector<std::string> ids, Loading& loading) {
  // What other plugins offer, too, is theirs already when it is the turn of those.
  std::ranges::stable_partition(ids, [this](const std::string& id) { return took_jobs(id); });
  std::set<std::string_view> settled;
  for (const std::string& id : ids) {
    if (settled.insert(id).second) settle(id, loading);
  }
}

/// A file that is missing because of a read error or an unmounted share has not been removed.
bool PluginRegistry::is_out_of_sight(const std::filesystem::path& file) const {
  std::error_code unknown;
  if (std::filesystem::exists(std::filesystem::symlink_status(file, unknown))) return false;
  const auto folder = folders_.find(file.parent_path());
  return !is_gone(file) || (folder != folders_.end() && is_vacated(folder->first, folder->second));
}

/// What is known of the file is known anew. Adds the plugins that it concerns.
void PluginRegistry::look_at(const std::filesystem::path& file, std::vector<std::string>& ids,
                             Loading& loading) {
  libraries_.forget(file);
  std::error_code unknown;
  // The refusal of a failed start stays listed during its retry, and is not reported again.
  const bool is_retried = retries_.failure_of(file) && std::filesystem::exists(file, unknown);
  retries_.begin(file);
  if (is_out_of_sight(file) && !settings_->followed.contains(file)) return;
  if (!is_retried) {
    const std::unique_lock lock(readers_);
    refused_.erase(file.string());
  }
  for (const auto& [id, build] : loaded_) {
    if (build->line.file == file.string()) ids.push_back(id);
  }
  const auto before = files_.extract(file);
  if (before) ids.push_back(before.mapped().candidate.note.id);
  if (!std::filesystem::exists(std::filesystem::symlink_status(file, unknown))) return;
  folders_.insert_or_assign(file.parent_path(), identity_of(file.parent_path()));
  auto read = read_plugin_build(file, Writers::host_only,
                                [&](const auto& library) { libraries_.add(file, library); });
  if (auto* refusal = std::get_if<Refusal>(&read)) {
    PluginLine line;
    line.file = file.string();
    line.refused = std::move(refusal->sentence);
    return refuse(std::move(line), loading);
  }
  auto& judged = std::get<PluginFile>(read);
  Candidate candidate = candidate_from(judged);
  const auto trust = judge_trust(settings_->trust, judged, candidate.module);
  ids.push_back(candidate.note.id);
  const auto loaded = loaded_.find(candidate.note.id);
  const bool runs = loaded != loaded_.end() && loaded->second->module.hash == candidate.module.hash;
  if (const auto* refusal = std::get_if<Refusal>(&trust); refusal && !runs) {
    return refuse(refused_line(candidate, refusal->sentence), loading);
  }
  candidate.trust = trust_of_loaded(trust);
  if (candidate.trust.warning.empty()) candidate.trust.warning = library_warning(judged);
  const std::size_t place = places_.try_emplace(file, places_.size()).first->second;
  const FileMark mark = mark_of(file);
  const bool is_as_before = before && before.mapped().mark == mark;
  files_.emplace(file, KnownFile{.candidate = std::move(candidate),
                                 .place = place,
                                 .mark = mark,
                                 .came_in = is_as_before ? before.mapped().came_in : loads_});
}

/// Followed files first, then the highest version; of equal ones the build that has the place
/// already, then the file that was seen first.
std::vector<const Candidate*> PluginRegistry::candidates_of(const std::string& id) const {
  std::vector<const KnownFile*> known;
  for (const auto& [file, each] : files_) {
    if (each.candidate.note.id == id) known.push_back(&each);
  }
  std::ranges::sort(known, [this](const KnownFile* left, const KnownFile* right) {
    const bool is_followed = settings_->followed.contains(left->candidate.file);
    if (is_followed != settings_->followed.contains(right->candidate.file)) return is_followed;
    const auto order =
        engine::compare_versions(left->candidate.note.version, right->candidate.note.version);
    if (order != 0) return order > 0;
    const bool left_runs = takes_jobs(left->candidate);
    return left_runs != takes_jobs(right->candidate) ? left_runs : left->place < right->place;
  });
  std::vector<const Candidate*> candidates;
  for (const KnownFile* each : known) candidates.push_back(&each->candidate);
  return candidates;
}

/// Brings what is loaded of this plugin in line with its files.
void PluginRegistry::settle(const std::string& id, Loading& loading) {
  try {
    take_back_if_failing(id, loading);
    make_current(id, settings_->dev ? choose_in_development(id, loading) : choose(id, loading),
                 loading);
  } catch (const std::system_error& error) {
    // What was loaded stays so.
    const auto candidates = candidates_of(id);
    const auto loaded = loaded_.find(id);
    PluginLine line;
    if (!candidates.empty()) {
      line = refused_line(*candidates.front(), {});
    } else if (loaded != loaded_.end()) {
      line = loaded->second->line;
    }
    line.refused = sentence(line.file, std::string("cannot be taken up: ") + error.what(),
                            "free disk space, then deploy the file again");
    refuse(std::move(line), loading);
  }
}

/// The build that is to be loaded; null: none. One that has run and is no worse stays in the place
/// of those that are refused.
PluginRegistry::Build PluginRegistry::choose(const std::string& id, Loading& loading) {
  const auto current = loaded_.find(id);
  Build chosen;
  bool some_refused = current != loaded_.end() && refused_.contains(current->second->line.file);
  for (const Candidate* candidate : candidates_of(id)) {
    const Build stays = !chosen && some_refused ? stand_in(id) : nullptr;
    if (stays && stays->module.hash != candidate->module.hash &&
        engine::compare_versions(stays->line.version, candidate->note.version) > 0) {
      chosen = stays;
    }
    if (chosen) {
      refuse(refused_line(*candidate, passed_over(*candidate, *chosen)), loading);
      continue;
    }
    auto build = build_of(*candidate);
    if (auto* refusal = std::get_if<std::string>(&build)) {
      refuse(refused_line(*candidate, std::move(*refusal)), loading);
      some_refused = true;
      continue;
    }
    chosen = std::get<Build>(std::move(build));
    lies_in(*chosen, *candidate, loading);
  }
  return chosen || !some_refused ? chosen : stand_in(id);
}

/// Only the first file may load, so that no job succeeds on code that was replaced (J15).
PluginRegistry::Build PluginRegistry::choose_in_development(const std::string& id,
                                                            Loading& loading) {
  Build chosen;
  std::string first = awaited_file(id);
  for (const Candidate* candidate : candidates_of(id)) {
    Opened opened;
    if (first.empty()) {
      first = candidate->file.string();
      opened = build_of(*candidate);
    } else {
      opened = sentence(candidate->file, "is not loaded, because " + first + " takes precedence",
                        "remove the one you do not want");
    }
    if (auto* refusal = std::get_if<std::string>(&opened)) {
      refuse(refused_line(*candidate, std::move(*refusal)), loading);
    } else {
      chosen = std::get<Build>(std::move(opened));
      lies_in(*chosen, *candidate, loading);
    }
  }
  return chosen;
}

/// Returns the file of the plugin's last build if that file is now unreadable or being rebuilt.
std::string PluginRegistry::awaited_file(const std::string& id) const {
  const auto loaded = loaded_.find(id);
  const auto earlier =
      std::ranges::find(earlier_, id, [](const Earlier& each) { return each.build->line.id; });
  if (loaded == loaded_.end() && earlier == earlier_.end()) return {};
  const std::string& file = (loaded != loaded_.end() ? loaded->second : earlier->build)->line.file;
  const bool is_expected = refused_.contains(file) || settings_->followed.contains(file);
  return is_expected && !files_.contains(file) ? file : "";
}

/// The build's file is this one, and so is what stands behind it.
void PluginRegistry::lies_in(PluginBuild& build, const Candidate& candidate, Loading& loading) {
  const std::unique_lock lock(readers_);
  const std::string warning = build.warning_beside(candidate.trust);
  const bool is_doubted = !warning.empty() && warning != build.line.warning;
  build.line.file = candidate.file.string();
  build.line.signed_by = candidate.trust.signed_by;
  build.line.warning = warning;
  refused_.erase(build.line.file);
  if (is_doubted) loading.doubted.push_back(build.line);
}

/// What this file holds, loaded, or a refusal.
PluginRegistry::Opened PluginRegistry::build_of(const Candidate& candidate) {
  if (auto known = known_build(candidate)) return *std::move(known);
  return new_build(candidate);
}

/// The same without running anything; none: that takes a new process.
std::optional<PluginRegistry::Opened> PluginRegistry::known_build(
    const Candidate& candidate) const {
  if (const auto back = back_.find(candidate.module.hash); back != back_.end()) {
    return sentence(
        candidate.file, back->second.why,
        "deploy a corrected build, or run: stepctl plugin reinstate " + candidate.note.id);
  }
  const auto loaded = loaded_.find(candidate.note.id);
  const auto is_this = [&](const Build& build) {
    return build->module.hash == candidate.module.hash;
  };
  if (loaded != loaded_.end() && is_this(loaded->second)) return loaded->second;
  if (auto refusal = same_version(candidate); !refusal.empty()) return refusal;
  const auto earlier = std::ranges::find_if(earlier_, is_this, &Earlier::build);
  if (earlier == earlier_.end()) return std::nullopt;
  if (const auto fact = clash(*earlier->build); !fact.empty()) {
    return candidate.file.string() + " " + fact;
  }
  return earlier->build;
}

/// The latest build of the plugin that may be loaded; it has run before.
PluginRegistry::Build PluginRegistry::stand_in(const std::string& id) {
  if (const auto loaded = loaded_.find(id); loaded != loaded_.end()) return loaded->second;
  if (Build replaced = replaced_build(id)) return clash(*replaced).empty() ? replaced : nullptr;
  for (const ModuleRecord& record : records_) {
    if (record.id != id || !record.took_jobs()) continue;
    Loading unheard;
    const Build build = remembered(record, unheard);
    return build && clash(*build).empty() ? build : nullptr;
  }
  return nullptr;
}

/// Judged anew: it may be a stepd of another ABI that has kept the copy.
std::variant<PluginRegistry::Build, std::string> PluginRegistry::open_copy(
    const Candidate& candidate) {
  const auto judged = read_plugin_file(candidate.module.file);
  if (const auto* refusal = std::get_if<Refusal>(&judged)) return refusal->sentence;
  const auto distrust =
      distrusted(settings_->trust, candidate.note, candidate.module, candidate.trust);
  if (distrust) return candidate.module.file.string() + " " + *distrust;
  if (const auto fault = restore_libraries(candidate.module); !fault.empty()) {
    return candidate.module.file.string() + " " + fault;
  }
  return loader_.open(candidate);
}

/// A build that an earlier process has run, from its copy; null: it does not load any more.
PluginRegistry::Build PluginRegistry::remembered(const ModuleRecord& record, Loading& loading) {
  const auto failed = retries_.failure_of(record.file);
  if (failed && failed->module == record.module.hash) return nullptr;
  {
    const std::unique_lock lock(readers_);
    refused_.erase(record.module.file.string());
  }
  const Candidate candidate{.file = record.file,
                            .note = {.id = record.id, .version = record.version},
                            .module = record.module,
                            .trust = {.signed_by = record.signed_by, .warning = {}}};
  auto opened = open_copy(candidate);
  std::string refusal;
  if (const auto* build = std::get_if<Build>(&opened)) {
    if (!(*build)->contained) here_.push_back(*build);
    refusal = loader_.start(*build, candidate);
    if (refusal.empty()) {
      recall_conduct(**build, record);
      return *build;
    }
  } else {
    refusal = std::get<std::string>(std::move(opened));
  }
  PluginLine line = refused_line(candidate, std::move(refusal));
  line.file = record.module.file.string();
  refuse(std::move(line), loading);
  return nullptr;
}

/// A line that was told before is not told again.
void PluginRegistry::refuse(PluginLine line, Loading& loading) {
  line.standing = Standing::refused;
  if (auto failed = retries_.failure_of(line.file)) line.awaited_types.swap(failed->step_types);
  const std::unique_lock lock(readers_);
  PluginLine& known = refused_[line.file];
  if (known == line) return;
  known = line;
  loading.lines.push_back(std::move(line));
}

std::shared_ptr<const engine::Catalogue> PluginRegistry::catalogue() const {
  const std::shared_lock lock(readers_);
  return catalogue_;
}

std::vector<PluginLine> PluginRegistry::lines() const {
  const std::shared_lock lock(readers_);
  std::vector<PluginLine> all;
  all.reserve(loaded_.size() + earlier_.size() + refused_.size());
  for (const auto& [id, build] : loaded_) all.push_back(with_described(build->line));
  for (const Earlier& earlier : earlier_) all.push_back(with_described(earlier.build->line));
  for (const auto& [file, line] : refused_) all.push_back(line);
  return all;
}

std::shared_ptr<const StepModule> PluginRegistry::find(std::string_view step_type,
                                                       engine::ModuleHash module) const {
  const std::shared_lock lock(readers_);
  const auto found = steps_.find(step_type);
  if (found == steps_.end()) return nullptr;
  if (module == engine::ModuleHash{}) {
    const auto* loaded = catalogue_->find(step_type);
    if (!loaded) return step_type == describe_server_type ? found->second.front() : nullptr;
    module = loaded->module;
  }
  for (const auto& step : found->second) {
    if (step->type.module == module) return step;
  }
  return nullptr;
}

std::vector<std::string> PluginRegistry::quiesce(std::chrono::milliseconds budget) {
  const std::lock_guard one_at_a_time(loading_);
  record_conduct();
  const auto end = std::chrono::steady_clock::now() + budget;
  std::vector<Build> all;
  for (const auto& [id, build] : loaded_) all.push_back(build);
  for (const Earlier& earlier : earlier_) all.push_back(earlier.build);
  std::ranges::copy_if(here_, std::back_inserter(all), [&all](const Build& build) {
    return std::ranges::find(all, build) == all.end();
  });
  std::vector<std::string> restless;
  for (const Build& build : all) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
        end - std::chrono::steady_clock::now());
    const auto trouble =
        build->contained ? build->contained->quiesce(left) : plugin::quiesce(*build->here, left);
    if (trouble) restless.push_back(build->line.id + " " + *trouble);
  }
  return restless;
}

}  // namespace stepd::plugin
