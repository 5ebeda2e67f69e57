#include "base/system/kill_timer.hpp"

#include <cerrno>
#include <csignal>
#include <system_error>

namespace stepd::plugin {

std::chrono::microseconds time_since_boot() {
  timespec now{};
  ::clock_gettime(CLOCK_BOOTTIME, &now);
  return std::chrono::seconds(now.tv_sec) +
         std::chrono::floor<std::chrono::microseconds>(std::chrono::nanoseconds(now.tv_nsec));
}

KillTimer::KillTimer() {
  sigevent event{};
  event.sigev_notify = SIGEV_SIGNAL;
  event.sigev_signo = SIGKILL;
  if (::timer_create(CLOCK_BOOTTIME, &event, &timer_) == 0) return;
  throw std::system_error(errno, std::generic_category(),
                          "the timer that enforces the host's lease cannot be made; raise the "
                          "limit on pending signals (ulimit -i)");
}

KillTimer::~KillTimer() { ::timer_delete(timer_); }

void KillTimer::arm(std::chrono::microseconds at) {
  const auto seconds = std::chrono::floor<std::chrono::seconds>(at);
  itimerspec setting{};
  setting.it_value.tv_sec = seconds.count();
  setting.it_value.tv_nsec = std::chrono::nanoseconds(at - seconds).count();
  if (::timer_settime(timer_, TIMER_ABSTIME, &setting, nullptr) == 0) return;
  throw std::system_error(errno, std::generic_category(), "the lease's timer cannot be set");
}

}  // namespace stepd::plugin
