#include "host/daemon/init_process.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <system_error>

namespace stepd::daemon {

void continue_under_init() {
  if (::getpid() != 1) return;
  sigset_t handled;
  sigset_t before;
  ::sigemptyset(&handled);
  for (const int signal : {SIGCHLD, SIGTERM, SIGINT, SIGHUP}) ::sigaddset(&handled, signal);
  ::pthread_sigmask(SIG_BLOCK, &handled, &before);
  const pid_t child = ::fork();
  if (child < 0) throw std::system_error(errno, std::generic_category(), "cannot fork");
  if (child == 0) {
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return;
  }
  while (true) {
    siginfo_t sent{};
    const int signal = ::sigwaitinfo(&handled, &sent);
    // A terminal sends Ctrl-C to both processes, and a second one would end the grace period.
    const bool has_reached_both = signal == SIGINT && sent.si_code == SI_KERNEL;
    if (signal > 0 && signal != SIGCHLD && !has_reached_both) ::kill(child, signal);
    int status = 0;
    for (pid_t ended = 0; (ended = ::waitpid(-1, &status, WNOHANG)) > 0;) {
      if (ended == child) ::_exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    }
  }
}

}  // namespace stepd::daemon
