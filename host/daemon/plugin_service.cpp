#include "host/daemon/plugin_service.hpp"

#include <algorithm>
#include <filesystem>
#include <utility>
#include <vector>

#include "host/config/log.hpp"
#include "host/daemon/settings.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/hosts/other_hosts.hpp"
#include "host/features/plugins/step_server_watch.hpp"
#include "model/codec.hpp"

namespace stepd::daemon {
namespace {

constexpr std::chrono::milliseconds plugins_end_within{5'000};

using log::field;

std::optional<engine::TimePoint> oldest_job(storage::Reader& reader) {
  const auto id = reader.oldest_unsettled();
  return id ? std::optional(engine::created_at(*id)) : std::nullopt;
}

/// Bodies and children belong to the job that started them.
std::optional<engine::JobId> root_job_of(storage::Reader& reader, engine::JobId job) try {
  while (const auto stored = reader.find(job)) {
    const auto parent = engine::decode_definition(stored->definition).parent;
    if (!parent) break;
    job = parent->job;
  }
  return job;
} catch (const std::runtime_error&) {
  return std::nullopt;
}

void log_troubles(const std::vector<std::string>& troubles) {
  for (const auto& trouble : troubles) log::warn("plugins not watched" + field("reason", trouble));
}

/// The folder within the state is stepd's own to make. Any other is there, or misspelt.
std::vector<std::filesystem::path> plugins_folders(const Config& config) {
  const auto own = config.state_dir / "plugins";
  std::error_code trouble;  // what is wrong with the folder is told by the watch
  if (std::ranges::find(config.plugins, own) != config.plugins.end()) {
    std::filesystem::create_directories(own, trouble);
  }
  return config.plugins;
}

}  // namespace

PluginService::PluginService(Parts parts)
    : at_(std::move(parts)),
      builds_(at_.access, *at_.secrets),
      containment_(process_settings(at_.config, at_.files.before(), at_.secrets)),
      folders_(plugins_folders(at_.config)),
      registry_(registry_settings()),
      servers_(step_server_names(at_.config)) {}

plugin::RegistrySettings PluginService::registry_settings() {
  auto settings = daemon::registry_settings(at_.config, containment_, at_.secrets);
  settings.configuration = plugin_tables(at_.config, at_.storage.installation().client);
  settings.oldest_job = oldest_job(at_.storage.reader());
  settings.oldest_job_now = [this]() -> std::optional<engine::TimePoint> {
    try {
      return oldest_job(at_.storage.reader());
    } catch (const storage::StoreError&) {
      return engine::TimePoint{};  // nobody knows: there may be one of any age
    }
  };
  if (storage::Hosts* hosts = at_.storage.hosts()) {
    settings.other_hosts = [this, hosts] { return other_hosts(*hosts, at_.storage.place()); };
  }
  settings.root_of = [this](engine::JobId job) { return root_job_of(at_.storage.reader(), job); };
  settings.crashed = at_.crashed;
  settings.now = [this] { return at_.storage.clock().now().wall; };
  settings.look_again = [this](const auto& file) { folders_.look_again(file); };
  return settings;
}

runtime::LiveHost::Plugins PluginService::plugins() {
  return {.catalogue = registry_.catalogue(), .lines = builds_.blotted(registry_.lines())};
}

runtime::LiveHost::Plugins PluginService::load() {
  const Config& config = at_.config;
  if (!config.trust.lock.empty()) folders_.watch_lock(config.trust.lock);
  auto listing = folders_.list();
  log_troubles(listing.troubles);
  for (const auto& file : config.followed_plugins) {
    if (wait_until_built(file)) listing.files.push_back(file);
  }
  builds_.tell(load_files(listing.files));
  builds_.tell(registry_.restore());
  // A build may have been reinstated while this host was stopped.
  poll();
  registry_.retire_replaced();
  log_what_lacks(config, registry_);
  const auto few = too_few_files(at_.files.now(), files_at_most(config, registry_.lines().size()));
  if (!few.empty()) log::warn("open files may run out" + field("reason", few));
  return plugins();
}

void PluginService::start() {
  {
    const std::lock_guard one_after_the_other(offering_);
    is_started_ = true;
    if (has_unoffered_change_) announce({});
  }
  // The folder watch wakes every second anyway, but it must not wait for a shared database.
  const bool needs_poller = at_.storage.hosts() != nullptr || !at_.config.followed_plugins.empty();
  if (needs_poller) poller_.start([this] { return poll(); });
  folders_.also_poll([this, needs_poller] {
    if (!needs_poller) poll();
    return registry_.files_with_changed_libraries();
  });
  folders_.start([this](const plugin::FolderWatch::News& news) { on_plugin_files(news); });
}

/// It does not wait for the poller, which may be waiting for the database.
void PluginService::stop() {
  folders_.stop();
  poller_.request_stop();
  const std::lock_guard one_after_the_other(offering_);
  is_started_ = false;
}

plugin::PluginRegistry::Loading PluginService::load_files(
    const std::vector<std::filesystem::path>& files) {
  for (const auto& file : files) changes_.note(file);
  return registry_.load(files);
}

void PluginService::announce(const plugin::PluginRegistry::Loading& loading) {
  builds_.tell(loading);
  has_unoffered_change_ = !is_started_;
  if (!is_started_) return;
  at_.offer(plugins());
  registry_.retire_replaced();
}

void PluginService::quiesce(std::chrono::milliseconds grace) {
  for (const auto& plugin : registry_.quiesce(std::min(grace, plugins_end_within))) {
    log::warn("plugin did not end in time plugin=" + plugin);
  }
}

void PluginService::on_plugin_files(const plugin::FolderWatch::News& news) {
  log_troubles(news.troubles);
  {
    const std::lock_guard one_after_the_other(offering_);
    std::vector<std::filesystem::path> files = news.files;
    std::erase_if(files, [this](const auto& file) { return !wait_until_built(file); });
    announce(load_files(files));
  }
  forget_builds();
}

void PluginService::on_description(const std::string& server,
                                   const plugin::ServerDescription& description) {
  const std::lock_guard one_after_the_other(offering_);
  if (!servers_.contains(server)) return;  // A reload has removed it during the poll.
  const auto loading = registry_.describe_server(server, description);
  if (!loading) return;
  builds_.tell(*loading);
  at_.offer(plugins());
}

/// Jobs that are on their way to the disk are not seen, and are no older than the look at it.
void PluginService::forget_builds() {
  const auto now = at_.storage.clock().now().wall;
  try {
    const auto oldest = std::min(oldest_job(at_.storage.reader()).value_or(now), now);
    // The main thread must not wait for a deploy, which can take as long as a call.
    const std::unique_lock lock(offering_, std::try_to_lock);
    if (lock && registry_.forget_builds(oldest)) at_.offer(plugins());
  } catch (const std::exception& error) {
    log::warn("replaced builds not looked at" + field("reason", error.what()));
  }
}

/// A plugin may have been refused for lack of room, or because another host had one of its types.
void PluginService::look_at_refused_plugins() {
  const auto lines = registry_.lines();
  const bool some_refused = std::ranges::any_of(lines, [](const plugin::PluginLine& line) {
    return line.standing == plugin::Standing::refused;
  });
  if (some_refused) folders_.look_again();
}

std::vector<ConfigProblem> PluginService::reconfigure(const Config& config,
                                                      std::set<std::string> changed) {
  runtime::CallSecrets& secrets = *at_.secrets;
  plugin::RegistrySettings settings = daemon::registry_settings(config, containment_, at_.secrets);
  const plugin::PluginRegistry::Reconfiguration change{
      .configuration = plugin_tables(config, at_.storage.installation().client),
      .secrets = secrets.watched(config.secrets),
      .databases = std::move(settings.databases),
      .plugins = std::move(changed),
      .servers = step_server_names(config)};
  const std::lock_guard one_after_the_other(offering_);
  const auto result = registry_.reconfigure(change);
  std::vector<ConfigProblem> problems;
  problems.reserve(result.refusals.size());
  for (const auto& refusal : result.refusals) {
    problems.push_back({.place = "plugin." + refusal.plugin,
                        .key = {},
                        .message = "the plugin " + secrets.blotted(refusal.fact)});
  }
  if (!problems.empty()) return problems;
  for (const auto& refusal : result.refusals_of_replaced) {
    log::warn("replaced build keeps its configuration plugin=" + refusal.plugin +
              " version=" + refusal.version + field("reason", secrets.blotted(refusal.fact)));
  }
  // Calls must find a new secret before the host accepts jobs that name it.
  secrets.replace(config.secrets);
  servers_ = change.servers;
  builds_.tell(result.loading);
  at_.offer(plugins());
  registry_.retire_replaced();
  return {};
}

}  // namespace stepd::daemon
