#pragma once

#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <pwd.h>
#include <sys/prctl.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "tests/support/temporary_folder.hpp"

/// Real servers for tests: as nobody when the test is root. They end with the test, however that
/// ends.
namespace stepd::support {

/// A program in the background. To be started by a thread that lives as long as it.
class BackgroundProgram {
 public:
  struct Plan {
    std::vector<std::string> command;
    std::filesystem::path log;
    std::string input = "/dev/null";
    int end = SIGKILL;        // the signal that ends it
    bool stays_root = false;  // for a program in root's home folder, which nobody cannot read
  };

  explicit BackgroundProgram(const Plan& plan) : end_{plan.end} {
    std::vector<char*> arguments;
    for (const std::string& one : plan.command) arguments.push_back(const_cast<char*>(one.c_str()));
    arguments.push_back(nullptr);
    // NOLINTNEXTLINE(concurrency-mt-unsafe): tests start servers from one thread
    const passwd* const nobody = geteuid() == 0 && !plan.stays_root ? getpwnam("nobody") : nullptr;
    const pid_t parent = getpid();
    pid_ = fork();
    if (pid_ < 0) throw std::system_error{errno, std::generic_category(), "fork"};
    if (pid_ > 0) return;
    // Only what is safe after the fork of a process with threads.
    const bool is_user =
        nobody == nullptr ||
        (setgroups(0, nullptr) == 0 && setgid(nobody->pw_gid) == 0 && setuid(nobody->pw_uid) == 0);
    prctl(PR_SET_PDEATHSIG, plan.end);
    if (!is_user || getppid() != parent) _exit(98);
    const int log = open(plan.log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0644);
    dup2(open(plan.input.c_str(), O_RDONLY), STDIN_FILENO);
    dup2(log, STDOUT_FILENO);
    dup2(log, STDERR_FILENO);
    execv(arguments.front(), arguments.data());
    _exit(99);
  }
  ~BackgroundProgram() {
    if (pid_ <= 0) return;
    send(end_);
    send(SIGCONT);
    wait();
  }
  BackgroundProgram(const BackgroundProgram&) = delete;
  BackgroundProgram& operator=(const BackgroundProgram&) = delete;

  /// After SIGSTOP it returns when all threads have stopped; on a busy machine some run on a while.
  void send(int signal) const {
    ::kill(pid_, signal);
    if (signal != SIGSTOP) return;
    siginfo_t change{};
    while (waitid(P_PID, static_cast<id_t>(pid_), &change, WSTOPPED | WEXITED | WNOWAIT) < 0 &&
           errno == EINTR) {
    }
  }
  /// Its exit status; minus the signal that ended it.
  int wait() {
    int status = 0;
    while (waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
    }
    pid_ = -1;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
  }

 private:
  pid_t pid_ = -1;
  int end_;
};

namespace detail {

/// Owned by who runs the server.
[[nodiscard]] inline std::filesystem::path folder_for_server(const TemporaryFolder& folder) {
  const passwd* const nobody = geteuid() == 0 ? getpwnam("nobody") : nullptr;
  if (nobody != nullptr && chown(folder.path().c_str(), nobody->pw_uid, nobody->pw_gid) != 0) {
    throw std::system_error{errno, std::generic_category(), "chown"};
  }
  return folder.path();
}

inline void run_to_end(const BackgroundProgram::Plan& plan) {
  if (BackgroundProgram{plan}.wait() == 0) return;
  std::ifstream log{plan.log};
  throw std::runtime_error{plan.command.front() + " failed:\n" +
                           std::string{std::istreambuf_iterator<char>{log}, {}}};
}

/// Until it can be connected to, for half a minute at most.
inline void wait_for_server(const std::filesystem::path& log,
                            const std::function<bool()>& answers) {
  for (int tries = 0; tries < 3'000; ++tries) {
    if (answers()) return;
    ::poll(nullptr, 0, 10);
  }
  std::ifstream text{log};
  throw std::runtime_error{"a server has not started:\n" +
                           std::string{std::istreambuf_iterator<char>{text}, {}}};
}

/// The first of them that is there.
[[nodiscard]] inline std::string found(const std::vector<std::string>& files,
                                       std::string_view package) {
  const auto file = std::ranges::find_if(
      files, [](const std::string& one) { return std::filesystem::exists(one); });
  if (file != files.end()) return *file;
  throw std::runtime_error{"there is no " + files.front() + ": install " + std::string{package}};
}

}  // namespace detail

}  // namespace stepd::support
