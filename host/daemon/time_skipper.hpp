#pragma once

#include <stop_token>
#include <string>
#include <string_view>
#include <thread>

#include "host/core/runtime/live_host.hpp"
#include "host/core/runtime/scheduler.hpp"
#include "host/core/runtime/skipping_clock.hpp"

namespace stepd::daemon {

/// Serves `stepd --skip-time`, with which the packages' private daemons skip time (T2). Each line
/// of stdin is a duration, and is answered on stdout with `skip-time: done` or the obstacle.
class TimeSkipper {
 public:
  /// All are borrowed, and the host has started. The clock is null on a shared store.
  TimeSkipper(runtime::LiveHost& host, runtime::Scheduler& scheduler,
              runtime::SkippingClock* clock);

 private:
  void run(const std::stop_token& stop);
  [[nodiscard]] std::string answer(std::string_view line, const std::stop_token& stop);

  runtime::LiveHost& host_;
  runtime::Scheduler& scheduler_;
  runtime::SkippingClock* const clock_;
  std::jthread thread_;
};

}  // namespace stepd::daemon
