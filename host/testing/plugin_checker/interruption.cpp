#include "host/testing/plugin_checker/interruption.hpp"

#include <utility>

namespace stepd::workshop {

Interruption::Interruption() {
  sigemptyset(&signals_);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) sigaddset(&signals_, signal);
  ::pthread_sigmask(SIG_BLOCK, &signals_, &before_);
}

Interruption::~Interruption() { ::pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

std::jthread Interruption::watch(std::function<void(int)> heard) const {
  return std::jthread([this, heard = std::move(heard)](const std::stop_token& over) {
    constexpr timespec look_apart{0, 50'000'000};
    while (!over.stop_requested()) {
      const int signal = ::sigtimedwait(&signals_, nullptr, &look_apart);
      if (signal > 0) heard(signal);
    }
  });
}

std::jthread Interruption::end_after(std::function<void()> before) const {
  return watch([this, before = std::move(before)](int signal) {
    before();
    ::signal(signal, SIG_DFL);
    ::pthread_sigmask(SIG_UNBLOCK, &signals_, nullptr);
    ::raise(signal);
  });
}

}  // namespace stepd::workshop
