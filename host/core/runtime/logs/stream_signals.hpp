#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>

#include "model/id.hpp"

namespace stepd::runtime {

/// Wakes the readers of a job's stream when the store has new chunks. Any thread may call it.
class StreamSignals {
 public:
  /// `wake` must not block. It is called until the result is destroyed, which must happen first.
  [[nodiscard]] std::shared_ptr<void> subscribe(engine::JobId job, std::function<void()> wake);

  /// This host has stored chunks.
  void stored_here(engine::JobId job);
  /// Any host has stored chunks.
  void stored(engine::JobId job);
  /// Returns the jobs of `stored_here` since the last time, for the other hosts. Nothing is kept
  /// before the first call.
  [[nodiscard]] std::set<engine::JobId> take_changes();

 private:
  std::mutex mutex_;  // It guards the rest, and is held while readers are woken.
  std::multimap<engine::JobId, std::function<void()>> readers_;
  std::set<engine::JobId> changed_;
  bool keeps_changes_ = false;
};

}  // namespace stepd::runtime
