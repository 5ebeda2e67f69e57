#include "host/daemon/end_watch.hpp"

#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <system_error>

#include "host/daemon/exit_codes.hpp"
#include "host/executors/plugin_loader/crash_mark.hpp"

namespace stepd::daemon {

namespace {

constexpr std::array ending_signal_numbers{SIGTERM, SIGINT, SIGHUP};
constexpr std::array numbers_without_meaning{SIGUSR1, SIGUSR2, SIGALRM,   SIGVTALRM,
                                             SIGPROF, SIGIO,   SIGSTKFLT, SIGPWR};

/// SIG_DFL, SIG_IGN, or somebody's own.
sighandler_t answer_to(int signal) {
  struct sigaction action {};
  ::sigaction(signal, nullptr, &action);
  return action.sa_handler;
}

/// Who starts a process may have had some ignored: nohup does, and a shell for what a script puts
/// into the background. They stay so; but whoever runs services needs one that ends them.
sigset_t ending_signals() {
  sigset_t set;
  ::sigemptyset(&set);
  for (const int signal : ending_signal_numbers) {
    if (signal == SIGTERM || answer_to(signal) != SIG_IGN) ::sigaddset(&set, signal);
  }
  return set;
}

void ignore_unless_taken(int signal) {
  if (answer_to(signal) == SIG_DFL) ::signal(signal, SIG_IGN);
}

End::Why why_of(runtime::HostLoss loss) {
  switch (loss) {
    case runtime::HostLoss::storage_broken:
      return End::Why::storage_broken;
    case runtime::HostLoss::fenced:
      return End::Why::fenced;
    case runtime::HostLoss::assertion_failed:
      return End::Why::assertion_failed;
    case runtime::HostLoss::engine_failed:
      break;
  }
  return End::Why::engine_failed;
}

extern "C" void end_at_once(int) { runtime::exit_blaming_nobody(exit_failed); }

}  // namespace

EndWatch::EndWatch() : ending_(ending_signals()) {
  ::pthread_sigmask(SIG_BLOCK, &ending_, nullptr);
  // Met as errors where they happen: a client that is gone, a file over its limit.
  ::signal(SIGPIPE, SIG_IGN);
  ::signal(SIGXFSZ, SIG_IGN);
  // They mean nothing here, and would end the process.
  for (const int signal : numbers_without_meaning) ignore_unless_taken(signal);
  for (int signal = SIGRTMIN; signal <= SIGRTMAX; ++signal) ignore_unless_taken(signal);
  signals_ = ::signalfd(-1, &ending_, SFD_CLOEXEC | SFD_NONBLOCK);
  losses_ = ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (signals_ < 0 || losses_ < 0) {
    throw std::system_error(errno, std::generic_category(), "cannot wait for signals");
  }
}

EndWatch::~EndWatch() {
  ::close(signals_);
  ::close(losses_);
}

void EndWatch::lost(runtime::HostLoss loss, const std::string& message) {
  const std::scoped_lock lock(mutex_);
  if (loss_) return;
  loss_ = End{.why = why_of(loss), .message = message};
  ::eventfd_write(losses_, 1);
}

std::optional<End> EndWatch::wait(std::optional<std::chrono::milliseconds> limit) {
  std::array<pollfd, 2> both{{{signals_, POLLIN, 0}, {losses_, POLLIN, 0}}};
  const int span = limit ? static_cast<int>(limit->count()) : -1;
  while (true) {
    const int ready = ::poll(both.data(), both.size(), span);
    if (ready < 0 && errno == EINTR) continue;
    if (ready == 0) return std::nullopt;
    signalfd_siginfo received{};
    if (::read(signals_, &received, sizeof received) == sizeof received) {
      const char* name = ::sigabbrev_np(static_cast<int>(received.ssi_signo));
      return End{.why = End::Why::signal, .message = std::string("SIG") + (name ? name : "?")};
    }
    eventfd_t count = 0;
    ::eventfd_read(losses_, &count);
    const std::scoped_lock lock(mutex_);
    return loss_;
  }
}

void EndWatch::let_signals_kill() {
  struct sigaction action {};
  action.sa_handler = end_at_once;
  for (const int signal : ending_signal_numbers) {
    if (::sigismember(&ending_, signal) == 1) ::sigaction(signal, &action, nullptr);
  }
  ::pthread_sigmask(SIG_UNBLOCK, &ending_, nullptr);
}

}  // namespace stepd::daemon
