#pragma once

#include <signal.h>

#include <atomic>
#include <chrono>
#include <mutex>
#include <optional>
#include <string>

#include "host/core/runtime/live_host.hpp"

namespace stepd::daemon {

/// Why the daemon is to end.
struct End {
  enum class Why : std::uint8_t { signal, storage_broken, fenced, engine_failed, assertion_failed };
  Why why = Why::signal;
  std::string message;
};

/// Collects what ends the daemon: losses of the host, SIGTERM, and SIGINT and SIGHUP unless they
/// were ignored before. No other signal that somebody may send by mistake does. Made before any
/// other thread, so that all of them leave these signals to it. Throws std::system_error.
class EndWatch {
 public:
  EndWatch();
  ~EndWatch();
  EndWatch(const EndWatch&) = delete;
  EndWatch& operator=(const EndWatch&) = delete;

  /// Any thread; the first one counts.
  void lost(runtime::HostLoss loss, const std::string& message);

  /// The main thread: waits for an end, for up to `limit` if given.
  [[nodiscard]] std::optional<End> wait(std::optional<std::chrono::milliseconds> limit = {});

  /// From here on a further signal ends the process at once. It is not held back from a program
  /// that takes the place of this one either.
  void let_signals_kill();

 private:
  const sigset_t ending_;
  int signals_ = -1;
  int losses_ = -1;
  std::mutex mutex_;  // guards loss_
  std::optional<End> loss_;
};

}  // namespace stepd::daemon
