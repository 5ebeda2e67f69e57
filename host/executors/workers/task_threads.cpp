#include "host/executors/workers/task_threads.hpp"

#include <algorithm>

namespace stepd::workers {
namespace {

constexpr std::size_t task_threads = 4;
constexpr std::size_t tasks_per_batch_max = 64;

}  // namespace

void TaskThreads::start() {
  while (threads_.size() < task_threads) {
    threads_.emplace_back([this](const std::stop_token& stop) { run(stop); });
  }
}

void TaskThreads::Queue::put(Task task) {
  {
    const std::scoped_lock lock(mutex);
    tasks.push_back(std::move(task));
  }
  grown.notify_one();
}

void TaskThreads::put(Task task) { queue_->put(std::move(task)); }

void TaskThreads::put_leased(plugin::ByteBudget& budget, std::size_t bytes,
                             std::function<Completion(plugin::ByteBudget::Lease)> task) {
  budget.lease_then(bytes, [weak = std::weak_ptr(queue_),
                            task = std::move(task)](plugin::ByteBudget::Lease lease) mutable {
    if (const auto queue = weak.lock()) {
      queue->put([task = std::move(task), lease = std::move(lease)]() mutable {
        return task(std::move(lease));
      });
    }
  });
}

/// A batch shares one frame to each worker, and one report to the engine.
void TaskThreads::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    std::unique_lock lock(queue_->mutex);
    std::deque<Task>& queued = queue_->tasks;
    if (!queue_->grown.wait(lock, stop, [&queued] { return !queued.empty(); })) return;
    std::vector<Task> tasks(std::min(1 + (queued.size() / task_threads), tasks_per_batch_max));
    for (Task& task : tasks) {
      task = std::move(queued.front());
      queued.pop_front();
    }
    lock.unlock();
    std::vector<Completion> completions;
    completions.reserve(tasks.size());
    for (const Task& task : tasks) completions.push_back(task());
    complete_(completions);
  }
}

}  // namespace stepd::workers
