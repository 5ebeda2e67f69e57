#include <algorithm>
#include <thread>
#include <utility>

#include "host/config/log.hpp"
#include "host/daemon/plugin_service.hpp"

/// The changes of plugins that the folder watch does not start (J14, J15).
namespace stepd::daemon {
namespace {

/// The audit log is the durable record that all hosts share, so a row with this verb also reaches
/// a host that is stopped or cut off at the time.
constexpr const char* verb_of_reinstatement = "plugin_reinstated";

/// A folder that is configured under two names is listed under the first.
std::set<std::filesystem::path> plugin_files_in(const std::vector<std::filesystem::path>& folders) {
  std::set<std::filesystem::path> files;
  std::set<std::filesystem::path> listed;
  for (const std::filesystem::path& folder : folders) {
    try {
      if (!listed.insert(std::filesystem::canonical(folder)).second) continue;
      for (auto& file : plugin::plugin_files(folder)) files.insert(std::move(file));
    } catch (const std::filesystem::filesystem_error&) {
      continue;  // The folder watch reports it.
    }
  }
  return files;
}

bool links_to_staged_build(const std::filesystem::path& file) {
  std::error_code no_link;
  const std::filesystem::path target = std::filesystem::read_symlink(file, no_link);
  return !target.empty() && *target.begin() == plugin::staged_builds_name;
}

}  // namespace

std::filesystem::path PluginService::staging_folder() const {
  return at_.config.plugins.front() / plugin::staged_builds_name;
}

std::variant<plugin::DeployPlan, plugin::Refusal> PluginService::check(
    const std::filesystem::path& staged, const plugin::Preview& preview) {
  rescan();
  return registry_.plan_deploy(staged, preview);
}

void PluginService::rescan() {
  std::set<std::filesystem::path> files = plugin_files_in(at_.config.plugins);
  const std::lock_guard one_after_the_other(offering_);
  files.merge(changes_.known());
  load_changed(std::move(files));
}

/// The followed files are always among those that it looks at.
void PluginService::load_changed(std::set<std::filesystem::path> files) {
  const auto& followed = at_.config.followed_plugins;
  files.insert(followed.begin(), followed.end());
  if (!is_started_ || files.empty()) return;
  const auto with_new_libraries = registry_.files_with_changed_libraries();
  std::vector<std::filesystem::path> changed;
  for (const std::filesystem::path& file : files) {
    if (!changes_.has_changed(file) && std::ranges::count(with_new_libraries, file) == 0) continue;
    if (!is_being_written(file) && wait_until_built(file)) changed.push_back(file);
  }
  if (!changed.empty()) announce(load_files(changed));
}

/// Waits a moment if a compiler has only just written the file. False: it is still being built.
bool PluginService::wait_until_built(const std::filesystem::path& file) const {
  if (!at_.config.followed_plugins.contains(file)) return true;
  const auto rest = time_until_complete(file);
  if (!rest || rest->count() == 0) return rest.has_value();
  std::this_thread::sleep_for(*rest);
  return time_until_complete(file) == std::chrono::nanoseconds::zero();
}

bool PluginService::reinstate(const std::string& id) {
  const std::lock_guard one_after_the_other(offering_);
  if (at_.storage.hosts() != nullptr) {
    static_cast<void>(at_.access.audit.announce({.actor = "stepd",
                                                 .verb = verb_of_reinstatement,
                                                 .object = id,
                                                 .outcome = access::outcome_done}));
  }
  if (!registry_.reinstatable().contains(id)) return false;
  announce(registry_.reinstate(id, engine::TimePoint::max()));
  return true;
}

std::string PluginService::restart(const std::string& id) {
  const std::scoped_lock one_after_the_other(offering_);
  const auto result = registry_.restart(id);
  std::string fault =
      result.refusals.empty() ? "" : at_.secrets->blotted(result.refusals.front().fact);
  if (fault.empty()) announce(result.loading);
  if (std::ranges::count(registry_.lines(), id, &plugin::PluginLine::id) != 0)
    log_restart(id, fault);
  return fault;
}

/// It reads the store only while a build is on trial or rolled back.
void PluginService::follow_reinstatements() {
  if (at_.storage.hosts() == nullptr) return;
  for (const auto& [id, deployed_at] : registry_.reinstatable()) {
    const auto rows = at_.access.store.deeds({.verb = verb_of_reinstatement,
                                              .object = id,
                                              .outcome = access::outcome_done,
                                              .since = deployed_at},
                                             1);
    if (rows.empty()) continue;
    const std::lock_guard one_after_the_other(offering_);
    announce(registry_.reinstate(id, rows.front().at));
  }
}

/// The folder watch sees neither a followed file nor a copy that goes through a link.
engine::Duration PluginService::poll() {
  try {
    {
      const std::lock_guard one_after_the_other(offering_);
      std::set<std::filesystem::path> links = changes_.known();
      std::erase_if(links, [](const auto& file) { return !links_to_staged_build(file); });
      load_changed(std::move(links));
    }
    for (const std::string& id : restarts_.take()) static_cast<void>(restart(id));
    follow_reinstatements();
    is_poll_failing_ = false;
  } catch (const std::exception& error) {
    if (!std::exchange(is_poll_failing_, true)) {
      log::warn("changes of plugins not followed" + log::field("reason", error.what()));
    }
  }
  return std::chrono::milliseconds(at_.config.followed_plugins.empty() ? 1000 : 100);
}

}  // namespace stepd::daemon
