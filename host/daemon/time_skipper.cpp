#include "host/daemon/time_skipper.hpp"

#include <poll.h>
#include <unistd.h>

#include <condition_variable>
#include <iostream>
#include <mutex>
#include <utility>

#include "base/time/span.hpp"

namespace stepd::daemon {

TimeSkipper::TimeSkipper(runtime::LiveHost& host, runtime::Scheduler& scheduler,
                         runtime::SkippingClock* clock)
    : host_(host),
      scheduler_(scheduler),
      clock_(clock),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void TimeSkipper::run(const std::stop_token& stop) {
  constexpr int stop_check_ms = 50;
  std::string line;
  while (!stop.stop_requested()) {
    pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
    if (::poll(&input, 1, stop_check_ms) <= 0) continue;
    char letter = 0;
    if (::read(STDIN_FILENO, &letter, 1) != 1) return;
    if (letter == '\n') {
      std::cout << "skip-time: " + answer(std::exchange(line, {}), stop) + '\n' << std::flush;
    } else {
      line += letter;
    }
  }
}

std::string TimeSkipper::answer(std::string_view line, const std::stop_token& stop) {
  if (clock_ == nullptr) return "a PostgreSQL store follows the database's clock; use SQLite";
  const auto asked = text::parse_span(line);
  if (!asked) return std::string(line) + " is no duration from 0 to 100 years";
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any stopped;
  for (engine::Duration left = *asked; !stop.stop_requested();) {
    const auto skipped = host_.skip_time(*clock_, left);
    if (!skipped) {
      stopped.wait_for(lock, stop, std::chrono::microseconds(200), [] { return false; });
    } else if (left == engine::Duration::zero()) {
      scheduler_.wake();
      return "done";
    } else {
      left -= *skipped;
    }
  }
  return "stepd is ending";
}

}  // namespace stepd::daemon
