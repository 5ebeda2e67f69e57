#pragma once

#include <signal.h>

#include <functional>
#include <thread>

namespace stepd::workshop {

/// SIGINT, SIGTERM and SIGHUP wait until a thread of this process hears them. Made before any other
/// thread, which then leave the signals alone.
class Interruption final {
 public:
  Interruption();
  ~Interruption();
  Interruption(const Interruption&) = delete;
  Interruption& operator=(const Interruption&) = delete;

  /// While what is returned is there: `heard` is called for each signal, on a thread of its own.
  [[nodiscard]] std::jthread watch(std::function<void(int signal)> heard) const;
  /// Likewise; a signal ends this process as ever, but `before` is called first.
  [[nodiscard]] std::jthread end_after(std::function<void()> before) const;

 private:
  sigset_t signals_{};
  sigset_t before_{};
};

}  // namespace stepd::workshop
