#include "plugins/program/keeper.hpp"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <ctime>
#include <system_error>

/// All but start_kept runs in a copy of a process that had other threads: it calls what is
/// async-signal-safe and nothing else (signal-safety(7)).
namespace program {
namespace {

constexpr int report_descriptor = 3;
constexpr unsigned grace_seconds = 2;
constexpr timespec moment{.tv_sec = 0, .tv_nsec = 10'000'000};

void tell(const Report& report) {
  // Who would read it has ended where this fails.
  static_cast<void>(::write(report_descriptor, &report, sizeof report));
}

/// The program's three and the reports become 0 to 3, whichever numbers they had; all others close.
void take_descriptors(const Launch& launch) {
  std::array<int, 4> taken{launch.input, launch.output, launch.errors, launch.reports};
  for (int& each : taken) each = ::fcntl(each, F_DUPFD_CLOEXEC, report_descriptor + 1);
  for (int place = 0; place <= report_descriptor; ++place) {
    if (::dup2(taken[static_cast<std::size_t>(place)], place) < 0) ::_exit(127);
  }
  ::fcntl(report_descriptor, F_SETFD, FD_CLOEXEC);
  ::close_range(report_descriptor + 1, ~0U, 0);
}

[[noreturn]] void become_program(const Launch& launch, pid_t keeper) {
  ::setsid();
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != keeper) ::_exit(127);
  if (launch.folder != nullptr && ::chdir(launch.folder) != 0) {
    tell({Report::Of::no_folder, errno});
    ::_exit(127);
  }
  const rlimit memory{launch.memory_bytes_max, launch.memory_bytes_max};
  if (launch.memory_bytes_max != RLIM_INFINITY) ::setrlimit(RLIMIT_AS, &memory);
  sigset_t none;
  ::sigemptyset(&none);
  ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
  ::execve(launch.file, launch.arguments, launch.environment);
  tell({Report::Of::no_program, errno});
  ::_exit(127);
}

/// False: nobody can tell who they are.
bool kill_children() {
  const int list = ::open("/proc/thread-self/children", O_RDONLY | O_CLOEXEC);
  if (list < 0) return false;
  std::array<char, 4096> text{};  // those beyond are killed the next time
  const auto length = ::read(list, text.data(), text.size());
  ::close(list);
  const char* const end = text.data() + (length > 0 ? length : 0);
  for (const char* at = text.data(); at < end; ++at) {
    pid_t child = 0;
    const auto [rest, error] = std::from_chars(at, end, child);
    // A number without a blank behind it may be half of one.
    if (error == std::errc{} && rest != end) ::kill(child, SIGKILL);
    at = rest;
  }
  return length >= 0;
}

/// Those of a child that ends become this process's own, until there are none.
void end_everybody(const sigset_t& awaited) {
  while (kill_children()) {
    pid_t ended = 0;
    do {
      ended = ::waitpid(-1, nullptr, WNOHANG);
    } while (ended > 0);
    if (ended < 0) return;
    ::sigtimedwait(&awaited, nullptr, &moment);
  }
}

/// Until the program is a zombie: its group has a name for as long as that is there.
void await_end(pid_t program, const sigset_t& awaited) {
  while (true) {
    siginfo_t child{};
    ::waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT);
    if (child.si_pid == program) return;
    if (child.si_pid != 0) {
      ::waitpid(child.si_pid, nullptr, 0);
      continue;
    }
    const int signal = ::sigwaitinfo(&awaited, nullptr);
    if (signal == SIGTERM) {
      // One that has no group yet hears it before it becomes the program.
      if (::kill(-program, SIGTERM) != 0) ::kill(program, SIGTERM);
      ::kill(-program, SIGCONT);
      ::alarm(grace_seconds);
    } else if (signal == SIGALRM) {
      ::kill(-program, SIGKILL);
    }
  }
}

[[noreturn]] void keep(const Launch& launch, pid_t parent) {
  for (int signal = 1; signal < NSIG; ++signal) ::signal(signal, SIG_DFL);
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  if (::getppid() != parent) ::_exit(127);
  take_descriptors(launch);
  const pid_t keeper = ::getpid();
  const pid_t program = ::fork();
  if (program == 0) become_program(launch, keeper);
  if (program < 0) {
    tell({Report::Of::no_program, errno});
    tell({Report::Of::ended, 127 << 8});
    ::_exit(0);
  }
  for (int descriptor = 0; descriptor < report_descriptor; ++descriptor) ::close(descriptor);
  sigset_t awaited;
  ::sigemptyset(&awaited);
  ::sigaddset(&awaited, SIGCHLD);
  ::sigaddset(&awaited, SIGTERM);
  ::sigaddset(&awaited, SIGALRM);
  await_end(program, awaited);
  ::kill(-program, SIGKILL);
  int status = 0;
  ::waitpid(program, &status, 0);
  end_everybody(awaited);
  tell({Report::Of::ended, status});
  ::_exit(0);
}

}  // namespace

pid_t start_kept(const Launch& launch) {
  const pid_t parent = ::getpid();
  // A signal that came to the copy would find what this process does on one.
  sigset_t all;
  sigset_t before;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, &before);
  const pid_t keeper = ::fork();
  if (keeper == 0) keep(launch, parent);
  const int error = errno;
  ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (keeper < 0) throw std::system_error{error, std::generic_category(), "fork"};
  return keeper;
}

}  // namespace program
