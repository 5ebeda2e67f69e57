#include "host/daemon/worker/served_plugins.hpp"

#include <algorithm>
#include <climits>
#include <iomanip>
#include <sstream>

#include "base/encoding/utf8.hpp"
#include "base/json/json_value.hpp"
#include "host/config/log.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/daemon/open_store.hpp"
#include "host/daemon/settings.hpp"

namespace stepd::daemon {
namespace {

using plugin_worker::Session;

/// By default a call that cannot stop is killed after 5 s, and that is still reported in this time.
constexpr std::chrono::seconds exit_after_grace{7};

std::string build_label_of(const plugin::PluginLine& line) {
  std::ostringstream digits;
  digits << std::hex << std::setfill('0') << std::setw(16) << line.module.value;
  return digits.str();
}

std::string source_of(const plugin::PluginLine& line) {
  const std::string file = std::filesystem::path(line.file).filename().string();
  return text::text_of(boost::json::object{{"file", text::readable(file, NAME_MAX)},
                                           {"name", line.id},
                                           {"version", line.version},
                                           {"sha256", line.sha256}});
}

}  // namespace

ServedPlugins::ServedPlugins(const Config& config, const WorkerOptions& options)
    : config_(config),
      options_(options),
      secrets_(std::make_shared<runtime::CallSecrets>(config.secrets, nullptr)),
      settings_{.name = options.name,
                .labels = options.labels,
                .files = config.files,
                .secrets = *secrets_,
                .log = [](const cluster::LogLine& line) { log_line(line); },
                .log_output = log_of_calls(secrets_),
                .restart = std::bind_front(&RestartRequests::add, &restarts_)},
      containment_(process_settings(config, files_.before(), secrets_)),
      folders_(config.plugins),
      registry_(settings_of_registry()) {
  if (!config.trust.lock.empty()) folders_.watch_lock(config.trust.lock);
  const plugin::FolderWatch::Listing listing = folders_.list();
  if (!listing.troubles.empty()) throw std::runtime_error(listing.troubles.front());
  load(listing.files);
  log_loading(registry_.restore(), *secrets_);
  log_what_lacks(config, registry_);
}

void ServedPlugins::start() {
  follow_builds();
  folders_.also_poll([this] {
    forget_ended();
    for (const std::string& id : restarts_.take()) log_restart(id, restart(id));
    secret_watch_.check(config_, std::bind_front(&ServedPlugins::restart, this));
    return registry_.files_with_changed_libraries();
  });
  folders_.start([this](const plugin::FolderWatch::News& news) {
    for (const auto& each : news.troubles)
      log::warn("plugins not watched" + log::field("reason", each));
    load(news.files);
    follow_builds();
    registry_.retire_replaced();
  });
}

void ServedPlugins::load(const std::vector<std::filesystem::path>& files) {
  refused_.hash(files);
  log_loading(registry_.load(files), *secrets_);
}

plugin::RegistrySettings ServedPlugins::settings_of_registry() {
  plugin::RegistrySettings settings = registry_settings(config_, containment_, secrets_);
  settings.auto_rollback = false;
  settings.now = [] { return runtime::SystemClock().now().wall; };
  settings.look_again = [this](const auto& file) { folders_.look_again(file); };
  return settings;
}

plugin_worker::Offer ServedPlugins::offer_of(const plugin::PluginLine& line) const {
  const auto own = config_.process_of.find(line.id);
  const auto& limits = own == config_.process_of.end() ? config_.process : own->second;
  const std::size_t room = std::size_t{limits.count} * limits.concurrency;
  plugin_worker::Offer offer{.plugin = line.id,
                             .build = build_label_of(line),
                             .source = source_of(line),
                             .slots = room == 0 ? config_.workers : std::min(room, config_.workers),
                             .stop_limit = limits.kill_after.value_or(config_.kill_after)};
  const auto catalogue = registry_.catalogue();
  offer.grants = catalogue->grants;
  for (const std::string& name : line.step_types) {
    if (const auto& connector = catalogue->types.at(name).connector)
      offer.connectors.emplace(name, *connector);
    auto step = registry_.find(name, line.module);
    if (step->type.hears.empty()) {
      offer.steps.emplace(name, std::move(step));
      continue;
    }
    log::warn("step type omitted plugin=" + line.id +
              log::field("reason", name + " subscribes to messages, which a worker cannot do; put "
                                          "it into a plugin of the daemon"));
  }
  return offer;
}

void ServedPlugins::follow_builds() {
  std::map<std::string, plugin::PluginLine> loaded;
  const std::vector<plugin::PluginLine> lines = registry_.lines();
  const std::string refusals = refused_.list(lines, *secrets_);
  for (const plugin::PluginLine& line : lines) {
    if (line.standing == plugin::Standing::loaded) loaded.emplace(build_label_of(line), line);
  }
  const std::scoped_lock lock(mutex_);
  if (grace_ends_at_) return;
  for (Served& each : served_) {
    each.is_current = each.is_current && loaded.erase(each.session.offer().build) != 0;
    if (!each.is_current) each.session.leave();
    each.session.set_refusals(refusals);
  }
  for (const auto& [build, line] : loaded) {
    plugin_worker::Offer offer = offer_of(line);
    if (offer.steps.empty()) continue;
    Served& added = served_.emplace_back(settings_, std::move(offer));
    added.session.set_refusals(refusals);
    share_slots();
    added.connection = std::jthread([this, &added](const std::stop_token& stop) {
      keep_connected(added.session, options_.server, stop);
    });
  }
}

/// The builds of a plugin share its slots, the oldest first. The caller holds the lock.
void ServedPlugins::share_slots() {
  std::map<std::string_view, std::size_t> taken;
  for (Served& each : served_) {
    std::size_t& of_plugin = taken[each.session.offer().plugin];
    of_plugin += each.session.share_slots(of_plugin);
  }
}

/// A session calls one process, so the new process gets a new session.
std::string ServedPlugins::restart(const std::string& id) {
  const plugin::RegistrySettings settings = settings_of_registry();
  const auto result = registry_.reconfigure({.configuration = settings.configuration,
                                             .secrets = settings.secrets,
                                             .databases = settings.databases,
                                             .plugins = {id},
                                             .servers = {}});
  if (!result.refusals.empty()) return secrets_->blotted(result.refusals.front().fact);
  log_loading(result.loading, *secrets_);
  {
    const std::scoped_lock lock(mutex_);
    for (Served& each : served_) {
      if (each.session.offer().plugin == id) each.is_current = false;
    }
  }
  follow_builds();
  return {};
}

/// This may wait for a socket or a plugin, so it is not for the thread that keeps the leases.
void ServedPlugins::forget_ended() {
  std::list<Served> ended;
  std::unique_lock lock(mutex_);
  for (auto next = served_.begin(); next != served_.end();) {
    const auto each = next++;
    if (each->has_ended && !each->is_current) ended.splice(ended.end(), served_, each);
  }
  if (ended.empty() || !std::ranges::all_of(served_, &Served::is_current)) return;
  lock.unlock();
  static_cast<void>(registry_.forget_builds(std::nullopt));
}

void ServedPlugins::leave() {
  containment_.cancel_starts();
  const std::scoped_lock lock(mutex_);
  if (!grace_ends_at_) grace_ends_at_ = plugin_worker::Clock::now() + options_.grace;
  for (Served& each : served_) each.session.leave();
}

std::string ServedPlugins::unreadiness() {
  const std::scoped_lock lock(mutex_);
  if (grace_ends_at_) return "the worker is leaving";
  for (Served& each : served_) {
    if (each.is_current && !each.session.takes_calls())
      return "the plugin " + each.session.offer().plugin + " is not connected to stepd";
  }
  return std::ranges::any_of(served_, &Served::is_current) ? "" : "the worker has no step to serve";
}

std::optional<int> ServedPlugins::tick() {
  std::unique_lock lock(mutex_);
  const auto now = plugin_worker::Clock::now();
  bool is_refused = false;
  share_slots();
  for (Served& each : served_) {
    if (grace_ends_at_ && now >= *grace_ends_at_) each.session.interrupt_calls();
    const Session::State state = each.session.tick();
    if (state == Session::State::overdue) return exit_failed;
    each.has_ended = state != Session::State::working;
    is_refused = is_refused || state == Session::State::refused;
  }
  if (!std::ranges::all_of(served_, &Served::has_ended)) {
    if (!grace_ends_at_ || now < *grace_ends_at_ + exit_after_grace) return std::nullopt;
    log::warn("ended before all calls were reported; stepd repeats them when the lease ends");
    return exit_failed;
  }
  if (!grace_ends_at_) return is_refused ? std::optional(exit_failed) : std::nullopt;
  lock.unlock();
  return finish();
}

int ServedPlugins::finish() {
  folders_.stop();
  for (Served& each : served_) each.connection = {};  // It may still be sending its `bye`.
  for (const auto& plugin : registry_.quiesce(std::chrono::seconds(2))) {
    log::warn("plugin did not end in time plugin=" + plugin);
  }
  log::info("ended");
  return exit_ok;
}

}  // namespace stepd::daemon
