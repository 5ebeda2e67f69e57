#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "model/time.hpp"

namespace stepd::cluster {

/// A thread that repeats one piece of work. `wake` is for any thread, the rest for the owner's.
class PeriodicThread {
 public:
  /// `work` returns the time from its start to the next one. A second call does nothing.
  void start(std::function<engine::Duration()> work);
  /// The next round starts as soon as possible.
  void wake();
  void request_stop() { thread_.request_stop(); }
  /// After `request_stop`. False: a round is still running at `until`, and the destructor would
  /// wait for it.
  [[nodiscard]] bool wait_for_end(std::chrono::steady_clock::time_point until);

 private:
  void run(const std::stop_token& stop, const std::function<engine::Duration()>& work);

  std::mutex mutex_;  // guards the flags
  std::condition_variable_any changed_;
  bool is_woken_ = false;
  bool has_ended_ = false;
  std::jthread thread_;
};

}  // namespace stepd::cluster
