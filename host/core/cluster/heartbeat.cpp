#include "host/core/cluster/heartbeat.hpp"

#include <algorithm>
#include <utility>

namespace stepd::cluster {

engine::Duration Heartbeat::beat(engine::Epoch epoch) {
  constexpr engine::Duration retry_after = std::chrono::milliseconds(100);
  if (at_.stuck_for() >= hung_after) {
    report("the engine or its commit has been stuck for a minute; other hosts will take over");
    return heartbeat_interval;
  }
  const engine::SteadyPoint sent_at = at_.guard.now();
  const engine::SteadyPoint asked_at = at_.clock.steady();
  const std::string own_trouble = at_.trouble ? at_.trouble() : std::string();
  storage::HostList list;
  try {
    list = own_trouble.empty() ? at_.hosts.beat(epoch, at_.guard.running())
                               : at_.hosts.beat_in_trouble(epoch, at_.guard.running(), own_trouble);
  } catch (const storage::StoreError& error) {
    if (error.kind != storage::StoreError::Kind::fenced) {
      report(error.what());
      return retry_after;
    }
    at_.guard.revoke();
    at_.on_fenced(error.what());
    return heartbeat_interval;
  }
  const bool gives_way = std::ranges::any_of(
      list.hosts, [epoch](const auto& host) { return host.epoch == epoch && host.gives_way; });
  if (!gives_way) at_.guard.renew(sent_at);
  storage::HostList others = list;
  std::erase_if(others.hosts, [epoch](const auto& host) { return host.epoch == epoch; });
  observe(others, asked_at);
  report(gives_way ? "this host gives way to one that can write: " + own_trouble : std::string());
  const std::scoped_lock lock(mutex_);
  last_answer_ = std::move(list);
  return heartbeat_interval;
}

void Heartbeat::observe(const storage::HostList& others, engine::SteadyPoint asked_at) {
  at_.clock.adjust(others.now, asked_at);
  {
    const std::scoped_lock lock(mutex_);
    watch_.observe(others.hosts, at_.clock.steady());
  }
  const std::string difference = at_.clock.trouble();
  if (std::exchange(is_clock_off_, !difference.empty()) == !difference.empty()) return;
  if (difference.empty()) return at_.log({.event = "clock agrees with the database again"});
  at_.log({LogLine::Level::warning, "clock differs from the database", {{"reason", difference}}});
}

/// Empty: the heartbeat was answered. Only changes are logged.
void Heartbeat::report(const std::string& failure) {
  {
    const std::scoped_lock lock(mutex_);
    trouble_ = failures_.sample(failure, at_.clock.steady());
  }
  if (std::exchange(is_failing_, !failure.empty()) == !failure.empty()) return;
  if (failure.empty()) return at_.log({.event = "heartbeats resumed"});
  at_.log({LogLine::Level::warning, "heartbeats interrupted", {{"reason", failure}}});
}

std::optional<storage::HostList> Heartbeat::last_answer() const {
  const std::scoped_lock lock(mutex_);
  return last_answer_;
}

std::vector<HostWatch::Silent> Heartbeat::overdue() const {
  const std::scoped_lock lock(mutex_);
  return watch_.overdue(at_.clock.steady());
}

std::string Heartbeat::trouble() const {
  const std::scoped_lock lock(mutex_);
  return trouble_;
}

bool Heartbeat::has_seen_a_beat() const {
  const std::scoped_lock lock(mutex_);
  return watch_.has_seen_a_beat();
}

}  // namespace stepd::cluster
