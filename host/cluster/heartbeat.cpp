#include "host/cluster/heartbeat.hpp"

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
  storage::HostList list;
  try {
    list = at_.hosts.beat(epoch, at_.guard.running());
  } catch (const storage::StoreError& error) {
    if (error.kind != storage::StoreError::Kind::fenced) {
      report(error.what());
      return retry_after;
    }
    at_.guard.revoke();
    at_.on_fenced(error.what());
    return heartbeat_interval;
  }
  at_.guard.renew(sent_at);
  storage::HostList others = list;
  std::erase_if(others.hosts, [epoch](const auto& host) { return host.epoch == epoch; });
  observe(others, asked_at);
  report({});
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
  const std::string trouble = at_.clock.trouble();
  if (std::exchange(is_clock_off_, !trouble.empty()) == !trouble.empty()) return;
  if (trouble.empty()) return at_.log({.event = "clock agrees with the database again"});
  at_.log({LogLine::Level::warning, "clock differs from the database", {{"reason", trouble}}});
}

/// Empty: the heartbeat was answered. Only changes are logged.
void Heartbeat::report(const std::string& failure) {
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

bool Heartbeat::has_seen_a_beat() const {
  const std::scoped_lock lock(mutex_);
  return watch_.has_seen_a_beat();
}

}  // namespace stepd::cluster
