#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "host/core/engine/engine.hpp"

namespace stepd::runtime {

/// What a running call has reported. It is never stored.
struct CallProgress {
  engine::CallId call{};
  engine::JobId outermost{};  // It is zero unless the call's job is a body (B4).
  std::string step{};
  std::uint32_t permille = 0;
  std::string note{};
};

/// The latest progress of the calls of all hosts. The ends of other hosts' calls are not reported,
/// so the journal decides whether a call still runs. Any thread.
class ProgressBoard {
 public:
  void add_own(const CallProgress& progress);
  /// Of many thousand reports, the oldest are forgotten.
  void add_foreign(const CallProgress& progress);
  void remove_own(std::span<const engine::CallReported> ended);
  [[nodiscard]] std::optional<CallProgress> find(engine::CallId call) const;

  /// Returns the reports of this host's calls that have changed since the last time, or all.
  [[nodiscard]] std::vector<CallProgress> take_changes(bool all);

 private:
  using ByCall = std::map<engine::CallId, CallProgress>;

  mutable std::mutex mutex_;  // It guards what follows.
  ByCall own_;
  std::set<engine::CallId> changed_;  // These are keys of `own_`.
  ByCall foreign_;
  ByCall older_foreign_;
};

}  // namespace stepd::runtime
