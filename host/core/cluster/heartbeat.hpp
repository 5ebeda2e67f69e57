#pragma once

#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "host/core/cluster/database_clock.hpp"
#include "host/core/cluster/host_watch.hpp"
#include "host/core/cluster/lasting_trouble.hpp"
#include "host/core/cluster/lease_guard.hpp"
#include "host/core/cluster/log_line.hpp"
#include "storage/hosts.hpp"

namespace stepd::cluster {

/// Sends the host's heartbeats, and learns from their answers: the lease is renewed (N4), the clock
/// adjusted (N11) and the other hosts are watched (N3). `beat` and `observe` are for one thread at
/// a time, the rest for any.
class Heartbeat {
 public:
  /// Borrowed; all outlive it.
  struct Surroundings {
    storage::Hosts& hosts;
    DatabaseClock& clock;
    LeaseGuard& guard;
    std::function<engine::Duration()> stuck_for;        // see LiveHost
    std::function<void(const std::string&)> on_fenced;  // after each refused heartbeat
    Log log;
    std::function<std::string()> trouble{};  // why the host cannot work (N16); may be absent
  };
  explicit Heartbeat(Surroundings surroundings) : at_(std::move(surroundings)) {}

  /// Sends one, unless the host hangs. The answer is the time from this one to the next.
  engine::Duration beat(engine::Epoch epoch);
  /// Takes in a list that was asked for at this steady time, without the host's own line.
  void observe(const storage::HostList& others, engine::SteadyPoint asked_at);

  /// The answer to the last heartbeat; absent before the first.
  [[nodiscard]] std::optional<storage::HostList> last_answer() const;
  /// See HostWatch.
  [[nodiscard]] std::vector<HostWatch::Silent> overdue() const;
  [[nodiscard]] bool has_seen_a_beat() const;
  /// Why the heartbeats have not renewed the lease for seconds; empty if they have.
  [[nodiscard]] std::string trouble() const;

 private:
  void report(const std::string& failure);

  const Surroundings at_;
  bool is_failing_ = false;
  bool is_clock_off_ = false;
  LastingTrouble failures_;

  mutable std::mutex mutex_;  // guards what follows
  HostWatch watch_;
  std::optional<storage::HostList> last_answer_;
  std::string trouble_;
};

}  // namespace stepd::cluster
