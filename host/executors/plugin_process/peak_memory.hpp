#pragma once

#include <sys/types.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>

namespace stepd::contained {

/// The most memory that a process has had resident since it was last forgotten, in KiB, as /proc
/// tells it (VmHWM); getrusage would count what the host had when it started the process. Nothing:
/// it has ended, or there is no such line. Safe in a signal handler; 0 stands for this process.
[[nodiscard]] std::optional<std::uint64_t> peak_memory_of(pid_t process) noexcept;

/// Of this process, for all its lines. After a call that took its time the peak is forgotten,
/// unless others run; short ones look after 100 ms only, because that takes as long as two of them.
/// Those that end within a millisecond beside others share a look. Any thread.
class PeakMemory final {
 public:
  void call_begins() { calls_.fetch_add(1, std::memory_order_relaxed); }
  /// What there was of memory; in KiB.
  [[nodiscard]] std::optional<std::uint64_t> call_ends(std::chrono::steady_clock::duration ran);

 private:
  std::atomic<std::uint32_t> calls_{0};
  std::atomic<std::chrono::steady_clock::rep> look_again_at_{0};
  std::atomic<std::chrono::steady_clock::rep> fresh_until_{0};
  std::atomic<std::uint64_t> kib_{0};  // 0: not known
};

}  // namespace stepd::contained
