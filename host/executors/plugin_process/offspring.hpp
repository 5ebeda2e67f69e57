#pragma once

#include <sys/types.h>

#include <compare>
#include <cstdint>
#include <vector>

/// All that a process has started, and what that has started, wherever it went. A process can leave
/// its session, its parents and its environment, but the kernel hands its limits on with fork and
/// exec. One that means nothing is the mark: the longest time of computing without a pause under a
/// real-time policy (RLIMIT_RTTIME), in microseconds and beyond any life time. Who lowers that
/// limit of its own, as some programs for sound do, sheds the mark.
namespace stepd::contained {

/// One of all processes since the boot: numbers are used again.
struct OneProcess {
  pid_t number = 0;
  std::uint64_t began = 0;  // in ticks since the boot; 0: it is not there
  friend auto operator<=>(const OneProcess&, const OneProcess&) = default;
};
[[nodiscard]] OneProcess one_process(pid_t number);

/// What the main thread of a process is doing.
enum class Activity : std::uint8_t {
  idle,     // asleep, stopped, or not known
  busy,     // running, or waiting for a processor or the disk
  exiting,  // or a zombie
};
[[nodiscard]] Activity activity_of(pid_t process);

/// What it starts from now on is its offspring; not so where the host's own limit is lower.
void mark_offspring_of(const OneProcess& process);

/// Kills it and all its offspring, and nobody else. Answers those that live still, which is soon
/// over; none: nobody is left.
[[nodiscard]] std::vector<pid_t> kill_with_offspring(const OneProcess& process);

}  // namespace stepd::contained
