#include "host/core/cluster/periodic_thread.hpp"

#include <utility>

namespace stepd::cluster {

void PeriodicThread::start(std::function<engine::Duration()> work) {
  if (thread_.joinable()) return;
  thread_ = std::jthread(
      [this, round = std::move(work)](const std::stop_token& stop) { run(stop, round); });
}

void PeriodicThread::wake() {
  const std::scoped_lock lock(mutex_);
  is_woken_ = true;
  changed_.notify_all();
}

bool PeriodicThread::wait_for_end(std::chrono::steady_clock::time_point until) {
  if (!thread_.joinable()) return true;
  std::unique_lock lock(mutex_);
  return changed_.wait_until(lock, until, [this] { return has_ended_; });
}

void PeriodicThread::run(const std::stop_token& stop,
                         const std::function<engine::Duration()>& work) {
  while (!stop.stop_requested()) {
    const auto began = std::chrono::steady_clock::now();
    const auto next = began + work();
    std::unique_lock lock(mutex_);
    changed_.wait_until(lock, stop, next, [this] { return is_woken_; });
    is_woken_ = false;
  }
  const std::scoped_lock lock(mutex_);
  has_ended_ = true;
  changed_.notify_all();
}

}  // namespace stepd::cluster
