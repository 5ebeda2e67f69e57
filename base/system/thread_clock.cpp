#include "base/system/thread_clock.hpp"

namespace stepd::plugin {

std::optional<std::chrono::microseconds> cpu_of(clockid_t clock) noexcept {
  timespec spent{};
  if (::clock_gettime(clock, &spent) != 0) return std::nullopt;
  return std::chrono::floor<std::chrono::microseconds>(std::chrono::seconds(spent.tv_sec) +
                                                       std::chrono::nanoseconds(spent.tv_nsec));
}

std::chrono::microseconds cpu_of_this_thread() noexcept {
  return cpu_of(CLOCK_THREAD_CPUTIME_ID).value_or(std::chrono::microseconds::zero());
}

}  // namespace stepd::plugin
