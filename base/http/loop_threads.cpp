#include "base/http/loop_threads.hpp"

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace stepd::http {

void LoopThreads::start() {
  const std::scoped_lock lock(mutex_);
  runners_wanted_ = std::clamp(std::thread::hardware_concurrency() / 4, 1U, 4U);
  while (runners_ < runners_wanted_) add_thread(false);
  watchdog_ = std::thread([this] { watch(); });
}

void LoopThreads::join() {
  {
    const std::scoped_lock lock(mutex_);
    is_over_ = true;  // from here on, no thread changes the list
  }
  spare_needed_.notify_all();
  work_began_.notify_all();
  if (watchdog_.joinable()) watchdog_.join();
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
  if (retired_.joinable()) retired_.join();
}

bool LoopThreads::take_place(Lane lane, std::function<void()> resume) {
  const std::scoped_lock lock(mutex_);
  Places& places = places_.at(static_cast<std::size_t>(lane));
  if (places.free == 0) {
    places.waiting.push_back(std::move(resume));
    return false;
  }
  --places.free;
  return true;
}

void LoopThreads::begin_work(Lane lane) {
  const std::scoped_lock lock(mutex_);
  --runners_;
  ++works_begun_;
  if (!std::exchange(is_watched_, true)) work_began_.notify_one();
  if (lane == Lane::quick) {
    ++quick_;
  } else if (runners_ == 0) {
    call_spare();
  }
}

std::function<void()> LoopThreads::end_work(Lane lane) {
  const std::scoped_lock lock(mutex_);
  ++runners_;
  if (lane == Lane::quick) {
    if (--quick_ == 0 && is_stalled_) is_stalled_ = false;
    return {};
  }
  Places& places = places_.at(static_cast<std::size_t>(lane));
  if (places.waiting.empty()) {
    ++places.free;
    return {};
  }
  std::function<void()> resume = std::move(places.waiting.front());
  places.waiting.pop_front();
  return resume;
}

/// Under the lock.
void LoopThreads::call_spare() {
  constexpr std::size_t threads_max = 320;  // all lanes, and some quick work that is blocked
  if (spares_ != 0) return spare_needed_.notify_one();
  if (is_over_ || threads_.size() >= threads_max) return;
  try {
    add_thread(true);
  } catch (const std::system_error&) {
    return;  // the watchdog tries again, and the loop goes on when any work ends
  }
}

/// Under the lock.
void LoopThreads::add_thread(bool is_spare) {
  Threads added(1);
  added.front() = std::thread([this, own = added.begin(), is_spare] { run(own, is_spare); });
  threads_.splice(threads_.end(), added);
  ++(is_spare ? spares_ : runners_);
}

void LoopThreads::run(Threads::iterator own, bool is_spare) {
  std::unique_lock lock(mutex_);
  while (!is_spare || wait_as_spare(lock)) {
    do {
      lock.unlock();
      if (!run_one_()) return;
      lock.lock();
    } while (runners_ <= runners_wanted_);
    --runners_;
    ++spares_;
    is_spare = true;
  }
  if (is_over_) return;
  std::thread before = std::exchange(retired_, std::move(*own));
  threads_.erase(own);
  lock.unlock();
  if (before.joinable()) before.join();
}

/// False: the thread is not needed any more.
bool LoopThreads::wait_as_spare(std::unique_lock<std::mutex>& lock) {
  constexpr std::chrono::seconds kept{10};
  spare_needed_.wait_for(lock, kept, [this] { return is_over_ || runners_ == 0; });
  --spares_;
  if (is_over_ || runners_ != 0) return false;
  ++runners_;
  return true;
}

/// It sleeps without a timer while no work begins.
void LoopThreads::watch() {
  constexpr std::chrono::milliseconds tick{5};
  std::unique_lock lock(mutex_);
  while (!is_over_) {
    work_began_.wait(lock, [this] { return is_over_ || is_watched_; });
    const std::uint64_t before = works_begun_;
    work_began_.wait_for(lock, tick, [this] { return is_over_; });
    if (works_begun_ != before) continue;
    if (runners_ != 0) {
      is_watched_ = false;
      continue;
    }
    is_stalled_ = quick_ != 0;
    call_spare();
  }
}

}  // namespace stepd::http
