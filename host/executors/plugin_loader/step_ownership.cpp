#include <algorithm>
#include <set>

#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "model/shared_catalogue.hpp"

/// Which plugin has a step type that several offer, also before all of them are back.
namespace stepd::plugin {

namespace {

/// The first of these types that are there, too; empty: none is.
std::string common(const std::set<std::string>& types, const std::vector<std::string>& others) {
  const auto found = std::ranges::find_if(
      others, [&types](const std::string& type) { return types.contains(type); });
  return found == others.end() ? "" : *found;
}

std::string offers(const std::string& type) { return "offers the step type " + type + ", which "; }

std::string gone(const std::string& type, const std::string& id, const std::string& version) {
  return offers(type) + "jobs under way know from " + id + " " + version +
         ", whose file is gone; put that back, or touch this file to have it take the step type "
         "over";
}

}  // namespace

/// Why the build cannot be loaded beside the others, and what to do; empty: it can.
std::string PluginRegistry::clash(const PluginBuild& build) const {
  const std::set<std::string> all(build.line.step_types.begin(), build.line.step_types.end());
  for (const auto& [id, other] : loaded_) {
    if (id == build.line.id) continue;
    const auto type = common(all, other->line.step_types);
    if (type.empty()) continue;
    return offers(type) + id + " " + other->line.version + " from " + other->line.file +
           " offers already; remove one of the two";
  }
  auto fact = clash_with_absent(build);
  if (fact.empty()) fact = clash_with_withdrawn(build);
  return fact.empty() ? clash_with_other_hosts(build) : fact;
}

/// Jobs would go to either plugin by chance (N8). Types that this host offers already stay.
std::string PluginRegistry::clash_with_other_hosts(const PluginBuild& build) const {
  const auto loaded = loaded_.find(build.line.id);
  for (const std::string& type : build.line.step_types) {
    if (loaded != loaded_.end() && !common({type}, loaded->second->line.step_types).empty())
      continue;
    for (const OtherHost& host : other_hosts_) {
      const engine::StepType* other = host.catalogue.find(type);
      if (other == nullptr || engine::plugin_id_of(*other) == build.line.id) continue;
      return offers(type)
          .append(other->plugin)
          .append(" offers on host ")
          .append(host.name)
          .append("; remove one of the two, or drain that host");
    }
  }
  return {};
}

/// With those of an earlier process that are not back.
std::string PluginRegistry::clash_with_absent(const PluginBuild& build) const {
  const auto types = new_types(build);
  for (const ModuleRecord& record : records_) {
    if (record.id == build.line.id || loaded_.contains(record.id)) continue;
    if (&record != last_record(record.id)) continue;
    const auto type = common(types, record.step_types);
    if (type.empty()) continue;
    if (record.took_jobs() && has_file(record)) {
      return offers(type) + "is that of " + record.id + " " + record.version + " from " +
             record.file.string() + "; remove one of the two";
    }
    const bool is_known = jobs_know_of(record.replaced_at.value_or(began_));
    if (is_known && came_in(build) == 0) return gone(type, record.id, record.version);
  }
  return {};
}

/// With those whose files were taken away. What jobs began there does not go on in another plugin
/// because that happens to lie there; it does in one that is put there afterwards.
std::string PluginRegistry::clash_with_withdrawn(const PluginBuild& build) const {
  const auto types = new_types(build);
  std::set<std::string> seen{build.line.id};
  for (const Earlier& earlier : earlier_) {
    const PluginLine& line = earlier.build->line;
    if (loaded_.contains(line.id) || back_.contains(line.module)) continue;
    if (!seen.insert(line.id).second) continue;  // not the last of its plugin
    const auto type = common(types, line.step_types);
    if (type.empty() || came_in(build) >= earlier.replaced_in) continue;
    if (jobs_know_of(earlier.replaced_at)) return gone(type, line.id, line.version);
  }
  return {};
}

/// A job is unsettled that was there when a plugin was withdrawn.
bool PluginRegistry::jobs_know_of(engine::TimePoint withdrawn) const {
  const auto oldest = settings_->oldest_job_now ? settings_->oldest_job_now() : oldest_job_;
  return oldest && *oldest <= withdrawn;
}

/// Those that its plugin does not have already.
std::set<std::string> PluginRegistry::new_types(const PluginBuild& build) const {
  std::set<std::string> types(build.line.step_types.begin(), build.line.step_types.end());
  const auto loaded = loaded_.find(build.line.id);
  const ModuleRecord* last = last_record(build.line.id);
  if (loaded != loaded_.end()) {
    for (const std::string& type : loaded->second->line.step_types) types.erase(type);
  } else if (last && last->took_jobs()) {
    for (const std::string& type : last->step_types) types.erase(type);
  }
  return types;
}

std::size_t PluginRegistry::came_in(const PluginBuild& build) const {
  const auto known = files_.find(build.line.file);
  return known == files_.end() ? 0 : known->second.came_in;
}

/// Of the build that took jobs last, in an earlier process; null: there is none.
const ModuleRecord* PluginRegistry::last_record(const std::string& id) const {
  const ModuleRecord* last = nullptr;
  const auto until = [](const ModuleRecord& record) {
    return record.replaced_at.value_or(engine::TimePoint::max());
  };
  for (const ModuleRecord& record : records_) {
    if (record.id != id || !record.taken_back.empty()) continue;
    if (!last || until(record) > until(*last)) last = &record;
  }
  return last;
}

/// A configured folder that is unreachable removes no plugin. Another plugin in the file's place
/// does, and so does dropping the folder from the configuration.
bool PluginRegistry::has_file(const ModuleRecord& record) const {
  if (!candidates_of(record.id).empty()) return true;
  const auto holds_it = [&record](const std::filesystem::path& folder) {
    return (folder / record.file.filename()).lexically_normal() == record.file.lexically_normal();
  };
  const auto& folders = settings_->folders;
  if (!folders.empty() && std::ranges::none_of(folders, holds_it)) return false;
  return !files_.contains(record.file) && !is_gone(record.file);
}

/// Also when the process that it did so in was the one before.
bool PluginRegistry::took_jobs(const std::string& id) const {
  return loaded_.contains(id) || std::ranges::any_of(records_, [&id](const ModuleRecord& record) {
           return record.id == id && record.took_jobs();
         });
}

bool PluginRegistry::takes_jobs(const Candidate& candidate) const {
  const auto loaded = loaded_.find(candidate.note.id);
  if (loaded != loaded_.end()) return loaded->second->module.hash == candidate.module.hash;
  return took_jobs_before(candidate.module.hash);
}

/// In an earlier process, whose record of it stands.
bool PluginRegistry::took_jobs_before(engine::ModuleHash module) const {
  return std::ranges::any_of(records_, [module](const ModuleRecord& record) {
    return record.module.hash == module && record.took_jobs();
  });
}

}  // namespace stepd::plugin
