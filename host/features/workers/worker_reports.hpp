#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/executors/workers/workers.hpp"

namespace stepd::daemon {

/// What the hosts of a shared store tell each other about workers that are out of reach: the calls
/// that wait for them, burials, and the sessions that returning workers have left (U24 to U26).
/// A report that is lost only makes a job wait for its whole lease. Any thread may call it.
class WorkerReports {
 public:
  /// Another host's engine and sessions have to act on these.
  struct News {
    std::vector<engine::CallId> buried{};
    std::vector<engine::SessionLeft> left{};
    std::vector<std::string> restarts{};  // These are the ids of plugins (A13).
  };

  void add(const engine::SessionLeft& left, engine::TimePoint now);
  void add_buried(std::span<const engine::CallId> calls);
  void add_restart(const std::string& plugin);
  /// Replaces the silent calls of this host.
  void set_own(workers::SilentCalls calls, engine::TimePoint now);

  /// Returns the next report, or an empty text. A host that has just joined needs `everything`.
  [[nodiscard]] std::string take(engine::Epoch own, bool everything);
  /// Throws UnreadableRecord.
  [[nodiscard]] News read(std::string_view report);

  /// Adds the silent calls of these hosts, and the names of workers that earlier holders knew.
  [[nodiscard]] workers::SilentCalls completed(workers::SilentCalls own,
                                               std::span<const engine::Epoch> others);

 private:
  /// Both learns names from the calls and gives them names. It needs `mutex_`.
  void share_names(workers::SilentCalls& calls);

  std::mutex mutex_;  // It guards the rest.
  workers::SilentCalls own_;
  bool has_own_changed_ = false;
  std::map<engine::Epoch, workers::SilentCalls> others_;
  workers::SilentCalls named_;  // A call never changes its worker, so these cannot become wrong.
  std::vector<engine::CallId> buried_;
  std::vector<std::string> restarts_;
  std::deque<std::pair<engine::TimePoint, engine::SessionLeft>> left_;
  std::size_t unsent_left_ = 0;  // These are the last of `left_`.
};

}  // namespace stepd::daemon
