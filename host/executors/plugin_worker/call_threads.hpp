#pragma once

#include <condition_variable>
#include <deque>
#include <list>
#include <mutex>
#include <thread>

#include "host/executors/plugin_loader/containment.hpp"
#include "host/executors/plugin_worker/call.hpp"

namespace stepd::plugin_worker {

class Session;

/// Runs a session's calls, with one thread for each slot in use (U3). A thread gives the plugin's
/// process many quick calls at once. Any thread may call it.
class CallThreads {
 public:
  CallThreads(Session& session, std::size_t slots) : session_(session), slots_(slots) {}

  /// Queues a call until the next `dispatch`.
  void put(SharedCall call);
  void dispatch();
  /// Starts no call while this many run.
  void set_slots(std::size_t slots);
  /// Frees the calls behind one that has turned out to be slow, and returns those that have waited
  /// too long for a slot.
  [[nodiscard]] std::deque<SharedCall> take_overdue();

 private:
  using Lock = std::unique_lock<std::mutex>;
  struct Slot {
    std::deque<SharedCall> batch{};       // These come after the running call.
    plugin::CallsAhead* ahead = nullptr;  // It is set if the process has the batch already.
    Clock::time_point began_at = Clock::time_point::max();  // The running call began then.
    std::jthread thread{};
  };

  void wake_threads();
  void run(Slot& slot, const std::stop_token& stop);
  void run_batch(Slot& slot, Lock& lock);

  Session& session_;
  std::mutex mutex_;  // It guards the rest, and is not held while the session is called.
  std::size_t slots_;
  std::condition_variable_any queued_;
  std::deque<SharedCall> single_;
  std::deque<SharedCall> quick_;
  std::size_t busy_ = 0;
  std::list<Slot> threads_;
};

}  // namespace stepd::plugin_worker
