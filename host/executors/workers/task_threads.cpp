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

void TaskThreads::put(Task task) {
  {
    const std::scoped_lock lock(mutex_);
    queue_.push_back(std::move(task));
  }
  queued_.notify_one();
}

/// A batch shares one frame to each worker, and one report to the engine.
void TaskThreads::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    std::unique_lock lock(mutex_);
    if (!queued_.wait(lock, stop, [this] { return !queue_.empty(); })) return;
    std::vector<Task> tasks(std::min(1 + (queue_.size() / task_threads), tasks_per_batch_max));
    for (Task& task : tasks) {
      task = std::move(queue_.front());
      queue_.pop_front();
    }
    lock.unlock();
    std::vector<Completion> completions;
    completions.reserve(tasks.size());
    for (const Task& task : tasks) completions.push_back(task());
    complete_(completions);
  }
}

}  // namespace stepd::workers
