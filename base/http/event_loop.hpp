#pragma once

#include <chrono>
#include <cstdint>
#include <memory>

#include "base/http/reply.hpp"

namespace stepd::http {

/// Why a task is advanced, and where. There may be no reason at all.
struct Wakeup {
  const Waker& wake;
  Lane lane = Lane::quick;  // the lane that it runs in
  bool may_read = false;    // the socket is readable, or the time is over
  bool is_woken = false;    // `wake` was called
  bool is_stalled = false;  // other work in the quick lane is blocked
};

/// What a task needs in order to go on. A call of its waker ends any wait.
struct Await {
  enum class What : std::uint8_t {
    readable,
    writable,
    readable_or_writable,
    wake,
    next_turn,
    lane,
    end
  };
  What what = What::end;
  std::chrono::steady_clock::time_point until{};  // of the first four
  Lane lane = Lane::quick;
};

/// The work on one socket. It is advanced by one thread at a time.
class SocketTask {
 public:
  virtual ~SocketTask() = default;
  [[nodiscard]] virtual Await advance(const Wakeup& wakeup) noexcept = 0;
};

/// Runs socket tasks on Boost.Asio. A task that waits holds no thread. Any thread.
class EventLoop {
 public:
  EventLoop();
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  void start();
  /// Once all tasks have ended. May be called twice and before `start`.
  void stop();

  /// Advances the task until it ends, and then destroys it. The task owns the descriptor.
  void run(int descriptor, std::unique_ptr<SocketTask> task);

 private:
  struct State;
  class Driver;
  std::unique_ptr<State> state_;
};

}  // namespace stepd::http
