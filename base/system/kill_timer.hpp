#pragma once

#include <chrono>
#include <ctime>

namespace stepd::plugin {

/// The time since the machine was started, including the time it has slept (CLOCK_BOOTTIME).
[[nodiscard]] std::chrono::microseconds time_since_boot();

/// Has the kernel send SIGKILL to this process, even while the process is stopped. The first
/// process of a PID namespace ignores that signal. Any thread. Throws std::system_error.
class KillTimer final {
 public:
  KillTimer();
  ~KillTimer();
  KillTimer(const KillTimer&) = delete;
  KillTimer& operator=(const KillTimer&) = delete;

  /// `at` is a `time_since_boot` above zero. One that has passed kills at once.
  void arm(std::chrono::microseconds at);
  void disarm() { arm({}); }

 private:
  timer_t timer_{};
};

}  // namespace stepd::plugin
