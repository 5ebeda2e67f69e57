#include "host/core/cluster/member.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "base/system/process_identity.hpp"
#include "host/core/runtime/store_name.hpp"

namespace stepd::cluster {
namespace {

using Level = LogLine::Level;

LogLine line_about(const storage::HostLine& host, Level level, std::string_view event) {
  return {
      level, event, {{"host", host.identity.name}, {"epoch", std::to_string(host.epoch.value)}}};
}

/// The first host that does not decide by this revision yet; null: all do.
const storage::HostLine* first_behind(const storage::HostList& list, std::uint64_t revision) {
  const auto behind = std::ranges::find_if(
      list.hosts, [revision](const auto& host) { return host.settings_revision < revision; });
  return behind == list.hosts.end() ? nullptr : &*behind;
}

}  // namespace

/// Without a boot id, equal folders on two machines would count as one place, and one host would
/// bury the other while it runs. A random name only makes a restart wait for the lease.
std::string place_of(const std::filesystem::path& state_folder) {
  struct stat folder {};
  if (::stat(state_folder.c_str(), &folder) != 0) {
    throw std::system_error(errno, std::generic_category(), state_folder.string());
  }
  std::string boot = plugin::boot_id();
  if (boot.empty()) boot = std::to_string(runtime::random_store_name().value);
  return boot + "/" + std::to_string(folder.st_dev) + "/" + std::to_string(folder.st_ino);
}

Member::Member(Surroundings surroundings, storage::HostIdentity identity)
    : at_(std::move(surroundings)),
      identity_(std::move(identity)),
      guard_({.sink = at_.host,
              .now = [] { return engine::SteadyPoint(plugin::time_since_boot()); },
              .kill_at =
                  [this](std::optional<engine::SteadyPoint> at) {
                    at ? timer_.arm(at->time_since_epoch()) : timer_.disarm();
                  },
              .is_store_away = [this] { return has_started_ && at_.host.health().store_away; }},
             identity_.lease),
      heartbeat_(
          {.hosts = at_.hosts,
           .clock = at_.clock,
           .guard = guard_,
           .stuck_for = [this] { return has_started_ ? at_.host.stuck_for() : engine::Duration{}; },
           .on_fenced =
               [this](const std::string& message) {
                 if (has_started_) at_.host.fence(message);
               },
           .log = at_.log,
           .trouble = [this] { return sample_trouble(); }}),
      catalogues_(at_.host, at_.hosts, at_.single_host_types, at_.log),
      relay_({.hosts = at_.hosts,
              .clock = at_.clock,
              .act_here = [this](auto verbs) { return at_.host.act_here(std::move(verbs)); },
              .log = at_.log,
              .on_wanted = [this](auto wanted) { on_jobs_wanted_(std::move(wanted)); },
              .on_report = [this](std::string_view bytes) { on_report_(bytes); }}) {
  at_.host.share(at_.store, at_.committer_reader, *this);
}

bool Member::try_join() {
  if (membership().epoch == engine::Epoch{}) {
    if (!knows_who_is_alive()) return false;
    const storage::Membership joined = at_.store.join(identity_, runtime::random_store_name());
    {
      const std::scoped_lock lock(mutex_);
      membership_ = joined;
    }
    at_.log({.event = "joined",
             .fields = {{"host", identity_.name}, {"epoch", std::to_string(joined.epoch.value)}}});
    others_.clear();
    heartbeat_.beat(joined.epoch);
    beater_.start([this, joined] { return heartbeat_.beat(joined.epoch); });
  }
  const auto answer = heartbeat_.last_answer();
  follow(answer ? *answer : at_.hosts.list());
  return true;
}

/// The host that had this state folder before has ended, because this one holds the folder's lock.
bool Member::knows_who_is_alive() {
  const engine::SteadyPoint asked_at = at_.clock.steady();
  const storage::HostList list = at_.hosts.list();
  heartbeat_.observe(list, asked_at);
  others_.clear();
  for (const storage::HostLine& host : list.hosts) others_[host.epoch] = host;
  std::size_t left = list.hosts.size();
  for (const storage::HostLine& host : list.hosts) {
    if (host.identity.place != identity_.place) continue;
    if (!bury(host.epoch, host.beat)) return false;
    --left;
  }
  if (left == 0 || heartbeat_.has_seen_a_beat()) return true;
  for (const auto& [epoch, beat] : heartbeat_.overdue()) bury(epoch, beat);
  const auto is_silent = [&list](const storage::HostLine& host) {
    return list.now - host.beat_at > HostWatch::gap_max;
  };
  if (std::ranges::all_of(list.hosts, is_silent) && !std::exchange(has_logged_waiting_, true)) {
    at_.log({.event = "waiting for the leases of silent hosts to end",
             .fields = {{"hosts", std::to_string(left)}}});
  }
  return false;
}

bool Member::bury(engine::Epoch epoch, std::int64_t beat) {
  if (!at_.hosts.bury(epoch, beat)) return false;
  const auto known = others_.find(epoch);
  const storage::HostLine host =
      known != others_.end() ? known->second : storage::HostLine{.epoch = epoch};
  at_.log(line_about(host, Level::warning, "host buried"));
  return true;
}

void Member::start() {
  has_started_ = true;
  relay_.start(membership().epoch);
  watcher_.start([this] { return watch(); });
  enforcer_.start([this] { return enforce(); });
}

bool Member::is_ready() {
  if (!first_revision_) {
    // No job has the id zero. Its load comes after the commit of the engine's first turn.
    const engine::Verdict verdict = at_.host.act_here({engine::VerbRequested{}}).front();
    const auto* refused = std::get_if<engine::Refused>(&verdict);
    if (refused == nullptr || refused->why != engine::Refused::Why::not_found) return false;
  }
  const storage::HostList list = at_.hosts.list();
  const std::uint64_t revision = first_revision_.value_or(list.settings_revision);
  first_revision_ = revision;
  return revision == membership().settings_revision || first_behind(list, revision) == nullptr;
}

void Member::offer(runtime::LiveHost::Plugins plugins) {
  catalogues_.offer(std::move(plugins));
  watcher_.wake();
}

std::string Member::sample_trouble() {
  if (!has_started_) return {};
  const engine::SteadyPoint now = at_.clock.steady();
  std::string writes = write_failures_.sample(at_.host.write_failure(), now);
  std::string reads = read_failures_.sample(at_.read_failure ? at_.read_failure() : "", now);
  {
    const std::scoped_lock lock(mutex_);
    read_trouble_ = reads;
  }
  if (!writes.empty()) return writes;
  if (at_.host.blocked_for() >= trouble_after) return "the database does not answer its writes";
  return reads;
}

std::string Member::link_trouble() const {
  const std::string beats = heartbeat_.trouble();
  if (!beats.empty()) return "the lease is not renewed: " + beats;
  const std::scoped_lock lock(mutex_);
  return read_trouble_.empty() ? std::string() : "reads fail: " + read_trouble_;
}

/// Only a host that can take the jobs asks. The request is a write, so it fails during an outage.
void Member::relieve_troubled_hosts(const storage::HostList& list) {
  const engine::Epoch own = membership().epoch;
  const bool is_fit = std::ranges::any_of(list.hosts, [own](const storage::HostLine& host) {
    return host.epoch == own && host.write_trouble.empty() && !host.draining;
  });
  if (!is_fit || at_.clock.steady() < relieve_at_) return;
  for (const storage::HostLine& host : list.hosts) {
    if (host.write_trouble.empty() || host.gives_way) continue;
    relieve_at_ = at_.clock.steady() + heartbeat_interval;
    if (!at_.hosts.ask_to_give_way(host.epoch)) continue;
    LogLine line = line_about(host, Level::warning, "host asked to give way");
    line.fields.emplace_back("reason", host.write_trouble);
    at_.log(line);
  }
}

engine::Duration Member::watch() {
  try {
    for (const auto& [epoch, beat] : heartbeat_.overdue()) {
      bury(epoch, beat);
      beater_.wake();
    }
    if (const auto list = heartbeat_.last_answer()) {
      follow(*list);
      relieve_troubled_hosts(*list);
    }
    is_watch_failing_ = false;
  } catch (const storage::StoreError& error) {
    const bool is_reported_elsewhere = error.kind == storage::StoreError::Kind::away ||
                                       error.kind == storage::StoreError::Kind::fenced;
    if (!is_reported_elsewhere && !std::exchange(is_watch_failing_, true)) {
      at_.log({Level::warning, "other hosts not watched", {{"reason", error.what()}}});
    }
  }
  return std::chrono::milliseconds(50);
}

/// The catalogue comes first, because the engine edits subscriptions by it when a host has ended.
void Member::follow(const storage::HostList& list) {
  if (at_.on_hosts) at_.on_hosts(list);
  const engine::Epoch own = membership().epoch;
  std::map<engine::Epoch, storage::HostLine> others;
  std::vector<storage::HostLine> working;
  engine::HostsChanged change;
  for (const storage::HostLine& host : list.hosts) {
    if (host.epoch == own) {
      change.draining = host.draining && has_started_;
      continue;
    }
    others[host.epoch] = host;
    if (!host.draining) working.push_back(host);
  }
  catalogues_.follow(own, working);
  bool some_stopped = false;
  for (const auto& [epoch, host] : others_) {
    const auto now = others.find(epoch);
    some_stopped = some_stopped || now == others.end() || (now->second.draining && !host.draining);
    if (now != others.end()) continue;
    change.some_ended = true;
    at_.log(line_about(host, Level::info, "host ended"));
  }
  others_ = std::move(others);
  change.shares_work = !working.empty();
  const bool shared_work = shares_work_.exchange(change.shares_work);
  const bool drained = is_draining_.exchange(change.draining);
  if (drained != change.draining) at_.log({.event = drained ? "draining ended" : "draining"});
  const bool differs = shared_work != change.shares_work || drained != change.draining;
  if (has_started_ && (differs || change.some_ended)) at_.host.hosts_changed(change);
  if (has_started_ && some_stopped) at_.on_others_changed();
  catalogues_.announce(own);
}

engine::Duration Member::enforce() {
  const LeaseGuard::Standing standing = guard_.enforce();
  at_.host.release_waiters(!standing.allows_calls && standing.running != 0);
  const bool allowed = std::exchange(allowed_calls_, standing.allows_calls);
  if (allowed && !standing.allows_calls && standing.running != 0) {
    at_.log({Level::warning,
             "lease not renewed, stopping calls",
             {{"calls", std::to_string(standing.running)},
              {"reason", "stepd is killed if the call of a plugin still runs in 2 s"}}});
  }
  return std::chrono::milliseconds(100);
}

void Member::stop_waiting() {
  relay_.stop_retrying();
  const std::scoped_lock lock(mutex_);
  is_ending_ = true;
  ending_.notify_all();
}

bool Member::stop() {
  const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  relay_.request_stop();
  for (PeriodicThread* thread : {&beater_, &watcher_, &enforcer_}) thread->request_stop();
  return enforcer_.wait_for_end(until) && beater_.wait_for_end(until) &&
         watcher_.wait_for_end(until) && relay_.wait_for_end(until);
}

storage::Membership Member::membership() const {
  const std::scoped_lock lock(mutex_);
  return membership_;
}

std::vector<engine::Verdict> Member::act(std::vector<engine::VerbRequested> verbs) {
  return relay_.act(std::move(verbs));
}

void Member::tell(engine::VerbRequested verb) { relay_.tell(std::move(verb)); }

/// Only the holders react, and one message to each host costs less than looking them up.
void Member::ask_for_jobs(engine::JobsWanted wanted) { send_to_others(std::move(wanted)); }

std::vector<engine::Epoch> Member::other_hosts() const {
  const engine::Epoch own = membership().epoch;
  const storage::HostList list = heartbeat_.last_answer().value_or(storage::HostList{});
  std::vector<engine::Epoch> others;
  for (const storage::HostLine& host : list.hosts) {
    if (host.epoch != own) others.push_back(host.epoch);
  }
  return others;
}

void Member::send_to_others(const VerbMessage& message) {
  const engine::Epoch own = membership().epoch;
  const std::string body = encode_message(message);
  std::vector<storage::HostMessage> messages;
  for (const engine::Epoch other : other_hosts()) messages.push_back({own, other, body});
  at_.hosts.send(messages);
}

/// A host that has died confirms nothing, so this waits for as long as its burial may take.
std::optional<std::string> Member::wait_for_confirmation() try {
  constexpr engine::Duration beyond_lease = std::chrono::seconds(3);
  constexpr engine::Duration pause_max = std::chrono::milliseconds(100);
  const engine::SteadyPoint began = at_.clock.steady();
  storage::HostList list = at_.hosts.list();
  const std::uint64_t revision = list.settings_revision;
  for (engine::Duration pause = std::chrono::milliseconds(5);; list = at_.hosts.list()) {
    const storage::HostLine* behind = first_behind(list, revision);
    if (behind == nullptr) return std::nullopt;
    std::unique_lock lock(mutex_);
    if (at_.clock.steady() - began > behind->identity.lease + beyond_lease ||
        ending_.wait_for(lock, pause, [this] { return is_ending_; })) {
      return "host " + behind->identity.name + " has not confirmed it";
    }
    pause = std::min(pause * 3 / 2, pause_max);
  }
} catch (const storage::StoreError& error) {
  return error.what();
}

}  // namespace stepd::cluster
