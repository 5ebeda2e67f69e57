#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <thread>
#include <utility>
#include <vector>

#include "base/system/byte_budget.hpp"

namespace stepd::workers {

/// Runs what may block, such as reading secrets or the store, on a few threads of its own. Any
/// thread may put a task, and one at a time may call the rest. The workers' slots bound its queue.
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
  /// Queues the task once the budget has the bytes. No thread waits meanwhile.
  void put_leased(plugin::ByteBudget& budget, std::size_t bytes,
                  std::function<Completion(plugin::ByteBudget::Lease)> task);

 private:
  struct Queue {
    std::mutex mutex;  // It guards the tasks.
    std::deque<Task> tasks;
    std::condition_variable_any grown;

    void put(Task task);
  };

  void run(const std::stop_token& stop);

  const Complete complete_;
  // A budget outlives this object, and shares the queue while it adds a task.
  const std::shared_ptr<Queue> queue_ = std::make_shared<Queue>();
  std::vector<std::jthread> threads_;
};

}  // namespace stepd::workers
