#include "host/core/runtime/logs/stream_signals.hpp"

#include <utility>

namespace stepd::runtime {

std::shared_ptr<void> StreamSignals::subscribe(engine::JobId job, std::function<void()> wake) {
  std::unique_lock lock(mutex_);
  const auto reader = readers_.emplace(job, std::move(wake));
  lock.unlock();
  return {this, [reader](StreamSignals* signals) {
            const std::scoped_lock again(signals->mutex_);
            signals->readers_.erase(reader);
          }};
}

void StreamSignals::stored_here(engine::JobId job) {
  stored(job);
  const std::scoped_lock lock(mutex_);
  if (keeps_changes_) changed_.insert(job);
}

void StreamSignals::stored(engine::JobId job) {
  const std::scoped_lock lock(mutex_);
  for (auto [next, end] = readers_.equal_range(job); next != end; ++next) next->second();
}

std::set<engine::JobId> StreamSignals::take_changes() {
  const std::scoped_lock lock(mutex_);
  keeps_changes_ = true;
  return std::exchange(changed_, {});
}

}  // namespace stepd::runtime
