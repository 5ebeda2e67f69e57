#include "host/executors/plugin_worker/call_threads.hpp"

#include <algorithm>
#include <iterator>
#include <system_error>
#include <utility>

#include "host/core/runtime/clock.hpp"
#include "host/executors/plugin_worker/call_execution.hpp"
#include "host/executors/plugin_worker/session.hpp"

namespace stepd::plugin_worker {
namespace {

constexpr std::size_t batch_calls_max = 64;
constexpr std::chrono::milliseconds slow_after{20};
constexpr std::chrono::milliseconds slot_wait_max{100};

void move_first(std::deque<SharedCall>& from, std::deque<SharedCall>& to) {
  to.push_back(std::move(from.front()));
  from.pop_front();
}

/// Returns null if the calls have to run one by one, where each reports its own trouble.
std::unique_ptr<plugin::CallsAhead> send_batch(const std::deque<SharedCall>& batch) try {
  if (batch.size() < 2) return nullptr;
  std::vector<const engine::CallRequest*> requests;
  requests.reserve(batch.size());
  for (const SharedCall& call : batch) requests.push_back(&call->request);
  return batch.front()->step->contained->send_ahead(requests, runtime::SystemClock().now().wall);
} catch (const std::exception&) {
  return nullptr;
}

}  // namespace

void CallThreads::put(SharedCall call) {
  const std::scoped_lock lock(mutex_);
  auto& queue = call->request.quick && !call->request.is_function ? quick_ : single_;
  queue.push_back(std::move(call));
}

void CallThreads::dispatch() {
  const std::scoped_lock lock(mutex_);
  wake_threads();
}

void CallThreads::set_slots(std::size_t slots) {
  const std::scoped_lock lock(mutex_);
  if (std::exchange(slots_, slots) < slots) wake_threads();
}

void CallThreads::wake_threads() {
  const std::size_t wanted = std::min(slots_, busy_ + single_.size() + (quick_.empty() ? 0 : 1));
  for (std::size_t woken = busy_; woken < wanted; ++woken) queued_.notify_one();
  try {
    while (threads_.size() < wanted) {
      Slot& slot = threads_.emplace_back();
      slot.thread = std::jthread([this, &slot](const std::stop_token& stop) { run(slot, stop); });
    }
  } catch (const std::system_error&) {
    threads_.pop_back();  // The call waits for another thread, or is returned to stepd.
  }
}

std::deque<SharedCall> CallThreads::take_overdue() {
  const std::scoped_lock lock(mutex_);
  const Clock::time_point now = Clock::now();
  for (Slot& slot : threads_) {
    if (slot.batch.empty() || slot.began_at > now - slow_after) continue;
    std::size_t count = slot.batch.size();
    if (slot.ahead != nullptr) count = std::min(count, slot.ahead->take_back());
    const auto first = slot.batch.end() - static_cast<std::ptrdiff_t>(count);
    std::move(first, slot.batch.end(), std::back_inserter(single_));
    slot.batch.erase(first, slot.batch.end());
  }
  wake_threads();
  std::deque<SharedCall> overdue;
  if (busy_ < std::min(threads_.size(), slots_)) return overdue;
  for (std::deque<SharedCall>* queue : {&single_, &quick_}) {
    while (!queue->empty() && now - queue->front()->arrived_at > slot_wait_max)
      move_first(*queue, overdue);
  }
  return overdue;
}

void CallThreads::run(Slot& slot, const std::stop_token& stop) {
  Lock lock(mutex_);
  const auto can_start = [this] { return busy_ < slots_ && !(single_.empty() && quick_.empty()); };
  while (queued_.wait(lock, stop, can_start)) {
    if (single_.empty()) {
      while (!quick_.empty() && slot.batch.size() < batch_calls_max) move_first(quick_, slot.batch);
    } else {
      move_first(single_, slot.batch);
    }
    ++busy_;
    run_batch(slot, lock);
    --busy_;
  }
}

/// No other thread changes the batch while `began_at` is unset.
void CallThreads::run_batch(Slot& slot, Lock& lock) {
  lock.unlock();
  std::unique_ptr<plugin::CallsAhead> ahead = send_batch(slot.batch);
  lock.lock();
  slot.ahead = ahead.get();
  while (!slot.batch.empty()) {
    const SharedCall call = std::move(slot.batch.front());
    slot.batch.pop_front();
    slot.began_at = Clock::now();
    lock.unlock();
    session_.finish(*call, execute(session_, *call, ahead.get()));
    lock.lock();
  }
  slot.began_at = Clock::time_point::max();
  slot.ahead = nullptr;
  lock.unlock();
  session_.wake();
  ahead.reset();
  lock.lock();
}

}  // namespace stepd::plugin_worker
