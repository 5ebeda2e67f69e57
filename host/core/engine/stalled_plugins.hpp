#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "host/core/engine/call_lanes.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// Finds the plugins whose calls hold all ordinary slots and do not end (Q8). Claims pass over the
/// backlog of such a plugin, so that the jobs behind it reach the spare slots. A step that waits
/// for a core counts as if it held a slot.
class StalledPlugins final {
 public:
  /// A plugin is stalled after two checks without the end of a call.
  StalledPlugins(CallLanes& lanes, Duration check_every)
      : lanes_(lanes), check_every_(check_every) {}

  /// Call it after the calls of a turn have started. Returns whether `targets` have changed.
  [[nodiscard]] bool update(SteadyPoint now) {
    if (!check_at_ && !lanes_.is_booked()) return false;
    return check(now);
  }
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const { return check_at_; }

  /// These are the sorted `CallLanes::Plugin::target`s of the stalled plugins.
  [[nodiscard]] const std::vector<std::uint64_t>& targets() const { return targets_; }
  [[nodiscard]] bool empty() const { return targets_.empty(); }
  [[nodiscard]] bool contains(std::uint64_t target) const {
    return std::ranges::binary_search(targets_, target);
  }
  /// Returns how many steps wait in memory for the stalled plugins.
  [[nodiscard]] std::size_t waiting() const { return empty() ? 0 : count_waiting(); }

 private:
  [[nodiscard]] bool check(SteadyPoint now);
  [[nodiscard]] std::size_t count_waiting() const;

  CallLanes& lanes_;
  Duration check_every_;
  std::optional<SteadyPoint> check_at_;  // It is set while the slow lane is booked.
  std::vector<std::uint64_t> targets_;
};

}  // namespace stepd::engine
