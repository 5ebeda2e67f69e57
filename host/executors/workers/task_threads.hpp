#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <span>
#include <thread>
#include <utility>
#include <vector>

namespace stepd::workers {

/// Runs what may block, such as reading secrets or the store, on a few threads of its own. `put` is
/// for any thread, and the rest for one at a time. The workers' slots bound its queue.
class TaskThreads {
 public:
  /// The second half of a task, which runs under the hub's lock.
  using Completion = std::function<void()>;
  /// A task throws nothing.
  using Task = std::function<Completion()>;
  using Complete = std::function<void(std::span<const Completion>)>;
  explicit TaskThreads(Complete complete) : complete_(std::move(complete)) {}

  /// Starts the threads that do not run yet. Throws std::system_error.
  void start();
  void put(Task task);

 private:
  void run(const std::stop_token& stop);

  const Complete complete_;
  std::mutex mutex_;  // It guards `queue_`.
  std::deque<Task> queue_;
  std::condition_variable_any queued_;
  std::vector<std::jthread> threads_;
};

}  // namespace stepd::workers
