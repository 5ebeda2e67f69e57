#pragma once

#include <atomic>
#include <cstdint>
#include <optional>

namespace stepd::contained {

/// Calls that were sent together run one after the other. This says how many of them have begun and
/// how many may; the host and the process change both at once, so that a call either begins or is
/// taken back.
class CallGate {
 public:
  /// The host, before it sends them. `calls` is the number of the first one on its line.
  void open(std::uint32_t calls, std::uint16_t count) { word_.store(word(calls, 0, count)); }
  /// The process: the next one begins, unless it has been taken back.
  [[nodiscard]] bool begin(std::uint32_t calls);
  /// The host: none begins any more but the first `kept`. How many have begun or may; nothing: the
  /// word is not what the host has made it.
  [[nodiscard]] std::optional<std::uint16_t> close_after(std::uint32_t calls, std::uint16_t kept);
  /// The call at this place among them has begun. So it is said, too, when the word is not what the
  /// host has made it.
  [[nodiscard]] bool has_begun(std::uint32_t calls, std::uint32_t place) const;

 private:
  static constexpr std::uint64_t word(std::uint32_t calls, std::uint16_t begun,
                                      std::uint16_t open) {
    return std::uint64_t{calls} << 32U | std::uint64_t{begun} << 16U | open;
  }

  std::atomic<std::uint64_t> word_{0};
};
static_assert(std::atomic<std::uint64_t>::is_always_lock_free);

}  // namespace stepd::contained
