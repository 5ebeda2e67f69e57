#include "host/daemon/reload/config_reloader.hpp"

#include <algorithm>
#include <utility>

#include "base/http/problem.hpp"
#include "host/config/log.hpp"
#include "host/features/access/sso_config.hpp"
#include "host/features/files/job_folders.hpp"

namespace stepd::daemon {
namespace {

using Fingerprints = std::map<std::string, PluginFingerprint>;

/// The plugins whose fingerprints differ, or that have only one of the two.
std::set<std::string> changed_plugins(const Fingerprints& before, const Fingerprints& after) {
  std::set<std::string> ids;
  for (const auto& [id, fingerprint] : before) {
    if (!after.contains(id) || after.at(id) != fingerprint) ids.insert(id);
  }
  for (const auto& [id, fingerprint] : after) {
    if (!before.contains(id)) ids.insert(id);
  }
  return ids;
}

/// Such a secret does not refuse the reload, because its file may come later (X34).
std::vector<std::string> unreadable_secrets(const Config& config) {
  std::vector<std::string> warnings;
  for (const auto& [name, place] : config.secrets) {
    const auto secret = plugin::read_secret(name, place);
    if (const auto* missing = std::get_if<plugin::MissingSecret>(&secret)) {
      warnings.push_back("the configuration " + missing->fact +
                         "; provide it, because steps that use it wait until then");
    }
  }
  return warnings;
}

void log_reload(const http::ConfigReload& reload) {
  log::info("configuration reloaded" + log::field("file", reload.file) +
            log::field("changes", http::to_text(reload.changes)));
  for (const std::string& warning : reload.warnings) {
    log::warn("secret not readable" + log::field("reason", warning));
  }
  for (const std::string& key : reload.needs_restart) {
    log::warn("configuration key needs a restart" + log::field("key", key));
  }
}

}  // namespace

ConfigReloader::ConfigReloader(Parts parts)
    : at_(parts),
      succeeded_at_(at_.storage.clock().now().wall),
      secret_watch_(*at_.config.snapshot()) {}

void ConfigReloader::start() {
  const std::scoped_lock lock(reloading_);
  is_running_ = true;
  watcher_.start([this] { return follow_secrets(); });
}

void ConfigReloader::stop() {
  const std::scoped_lock lock(reloading_);
  is_running_ = false;
}

http::ConfigReload ConfigReloader::reload() {
  const std::scoped_lock lock(reloading_);
  if (!is_running_) {
    http::refuse(503, "unavailable", "stepd is starting or stopping; reload once it is running");
  }
  const LoadedConfig wanted = load_config(at_.source.overrides, at_.source.surroundings);
  if (!wanted.problems.empty()) refuse(wanted.problems);
  const auto running = at_.config.snapshot();
  const std::set<std::string> in_process = in_process_plugins();
  const Config next = reloadable_part(*running, wanted.config, in_process);
  http::ConfigReload reload{.host = next.store.host_name,
                            .file = wanted.file.string(),
                            .changes = changes_between(*running, next)};
  for (auto& change : changes_between(next, wanted.config)) {
    reload.needs_restart.push_back(std::move(change.key));
  }

  Fingerprints fingerprints = plugin_fingerprints(next);
  std::set<std::string> changed;
  for (const std::string& id : changed_plugins(secret_watch_.in_use, fingerprints)) {
    if (!in_process.contains(id)) {
      changed.insert(id);
      continue;
    }
    // Its table is as it was, so a secret that the table names has changed.
    fingerprints[id] = secret_watch_.in_use[id];
    reload.needs_restart.push_back("plugin." + id);
  }
  reload.plugins.assign(changed.begin(), changed.end());
  const auto refusals = at_.plugins.reconfigure(next, std::move(changed));
  if (!refusals.empty()) refuse(refusals);
  secret_watch_.in_use = std::move(fingerprints);
  apply(next);
  reload.warnings = unreadable_secrets(next);

  has_failed_ = false;
  succeeded_at_ = at_.storage.clock().now().wall;
  keys_needing_restart_ = reload.needs_restart.size();
  log_reload(reload);
  return reload;
}

/// Returns the time until the next check. A daemon without secrets stays asleep (Q3).
engine::Duration ConfigReloader::follow_secrets() {
  const std::scoped_lock lock(reloading_);
  const auto config = at_.config.snapshot();
  if (!is_running_ || config->secrets.empty()) return std::chrono::days(1);
  secret_watch_.check(*config, [&](const std::string& id) -> std::string {
    if (in_process_plugins().contains(id)) return "it runs in stepd's process; restart stepd";
    const auto refusals = at_.plugins.reconfigure(*config, {id});
    return refusals.empty() ? "" : refusals.front().message;
  });
  return std::chrono::seconds(1);
}

/// Nothing here can be refused.
void ConfigReloader::apply(const Config& next) {
  at_.config.replace(next);
  watcher_.wake();
  at_.job_folders.wake();
  log::set_level(next.log_level);
  at_.quotas.replace(next.quotas);
  at_.access.replace_sign_on(sign_on_of(next));
  at_.webhooks.replace_secrets(at_.secrets.places());
  at_.step_servers.watch_only(step_server_names(next));
  at_.standing_jobs.start();
  announce_to_other_hosts(next);
  log_what_lacks(next, at_.plugins.registry());
}

/// The doctor of each host compares this hash with its own.
void ConfigReloader::announce_to_other_hosts(const Config& next) {
  if (at_.member == nullptr) return;
  try {
    at_.storage.hosts()->set_configuration(at_.member->membership().epoch,
                                           shared_settings_hash(next));
  } catch (const storage::StoreError& error) {
    log::warn("configuration not announced to other hosts" + log::field("reason", error.what()) +
              log::field("remedy", "reload again"));
  }
}

std::set<std::string> ConfigReloader::in_process_plugins() const {
  std::set<std::string> ids;
  for (const plugin::PluginLine& line : at_.plugins.registry().lines()) {
    if (line.in_process && line.standing != plugin::Standing::refused) ids.insert(line.id);
  }
  return ids;
}

void ConfigReloader::refuse(const std::vector<ConfigProblem>& problems) {
  has_failed_ = true;
  http::Problem refusal{.status = 422,
                        .code = "invalid_configuration",
                        .detail = "the configuration of host " +
                                  at_.config.snapshot()->store.host_name +
                                  " is invalid, so nothing was changed; correct it and reload"};
  for (const ConfigProblem& problem : problems) {
    if (refusal.errors.size() == text::problems_max) break;
    const std::string line = at_.secrets.blotted(to_text(problem));
    log::warn("configuration not reloaded" + log::field("reason", line));
    refusal.errors.push_back({.code = refusal.code, .pointer = {}, .message = line});
  }
  throw http::Refusal(std::move(refusal));
}

http::ReloadFigures ConfigReloader::figures() const {
  return {.has_failed = has_failed_,
          .succeeded_at = succeeded_at_,
          .keys_needing_restart = keys_needing_restart_};
}

}  // namespace stepd::daemon
