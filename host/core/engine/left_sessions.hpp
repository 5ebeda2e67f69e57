#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "host/core/engine/engine.hpp"

namespace stepd::engine {

/// Finds the calls that an earlier host has recorded, and that never reached a worker (U24).
///
/// The journal does not say which session got a call. It has the call's roster, which is the sum of
/// the random shares of all sessions that could get it. Once the sessions that workers have left
/// add up to that sum, and none has named the call, no worker has it.
class LeftSessions {
 public:
  /// Forgets the pools whose first session was left longer ago than `kept`.
  void add(const SessionLeft& left, SteadyPoint now, Duration kept);
  /// Returns since when it is known that no worker has this call of the step.
  [[nodiscard]] std::optional<SteadyPoint> lacked_since(const CallId& call,
                                                        const StepState& step) const;

 private:
  struct Pool {
    SteadyPoint first_left_at{};
    std::set<std::uint32_t> shares{};
    std::uint32_t sum = 0;
    std::map<std::uint32_t, SteadyPoint> rosters{};  // These are the values that `sum` has had.
    std::set<CallId> named{};
  };

  std::map<std::pair<std::uint64_t, ModuleHash>, Pool> pools_;  // The first key is the host's run.
};

}  // namespace stepd::engine
