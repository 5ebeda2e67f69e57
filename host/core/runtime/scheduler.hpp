#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <thread>

#include "host/core/engine/clock_leaps.hpp"
#include "host/core/runtime/live_host.hpp"

namespace stepd::runtime {

struct SchedulerSettings {
  engine::Limits limits{};
  engine::PolicyDefaults defaults{};
  bool has_other_hosts = false;  // which may fire a schedule that this one cannot read
  // All are called from the scheduler's thread. A schedule has missed so many more instants, or
  // has a new error; the row is as it was stored.
  std::function<void(const engine::StoredDefinition&, std::uint64_t missed)> on_missed =
      [](const engine::StoredDefinition&, std::uint64_t) {};
  // The scheduler has changed a row whose times came from other zone rules (K3).
  std::function<void(const engine::StoredDefinition& before)> on_other_zone_rules =
      [](const engine::StoredDefinition&) {};
  // The schedules could not be read; it tries again.
  std::function<void(const std::string&)> on_failure = [](const std::string&) {};
};

/// The thread that fires schedules (S1). It keeps nothing but when to look again: the store decides
/// whether a firing counts. `wake` is for any thread, the rest for the owner's.
class Scheduler {
 public:
  /// The host is borrowed.
  Scheduler(LiveHost& host, SchedulerSettings settings)
      : host_(host), settings_(std::move(settings)) {}

  /// After the host has started.
  void start();
  /// The definitions may have changed.
  void wake();
  /// After the host has stopped, because that ends the wait for a commit.
  void stop() { thread_ = {}; }

 private:
  void run(const std::stop_token& stop);
  /// Does what is due. The answer is how long to sleep; absent: until it is woken.
  [[nodiscard]] std::optional<engine::Duration> look();
  /// False: the store takes nothing now.
  [[nodiscard]] bool fire(std::span<const engine::StoredDefinition> rows);
  /// Notes a schedule that this host cannot read. True: another host may yet fire it.
  [[nodiscard]] bool leaves_to_others(const engine::StoredDefinition& row, engine::TimePoint now);
  struct Commit;
  /// Likewise.
  [[nodiscard]] bool store(Commit commit);
  [[nodiscard]] engine::Duration back_off();
  void report(const engine::StoredDefinition& before, const engine::ScheduleProgress& after) const;

  LiveHost& host_;
  const SchedulerSettings settings_;
  engine::ClockLeaps leaps_;
  bool doubts_due_times_ = true;  // the clock may have been set back, also before the start
  std::set<engine::DefinitionKey> unreadable_;  // The last look could not fire these.
  bool had_trouble_ = false;
  engine::Duration backoff_{};  // the last pause; zero after a success

  std::mutex mutex_;  // guards woken_
  bool woken_ = false;
  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace stepd::runtime
