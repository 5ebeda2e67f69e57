#include "host/daemon/worker/program_watcher.hpp"

#include <fcntl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <system_error>
#include <utility>

#include "base/system/spawn.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/executors/plugin_process/process_record.hpp"

namespace stepd::daemon {
namespace {

[[noreturn]] void end_programs_after(int pipe, const std::filesystem::path& record) try {
  // Neither a signal to the worker's group nor `killall -9 stepd` reaches this process.
  ::setsid();
  ::prctl(PR_SET_NAME, "step-watcher");
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  // The lock of the state folder must end with the worker.
  ::dup2(pipe, STDIN_FILENO);
  ::closefrom(STDIN_FILENO + 1);
  ::fcntl(STDIN_FILENO, F_SETFL, 0);  // The read is to block.
  char none = 0;
  if (::read(STDIN_FILENO, &none, 1) == 0) contained::end_recorded_processes(record);
  ::_exit(exit_ok);
} catch (const std::exception&) {
  ::_exit(exit_failed);  // The worker's next start tries again, and reports the process.
}

}  // namespace

plugin::FileDescriptor start_program_watcher(const std::filesystem::path& record) {
  plugin::Pipe pipe = plugin::open_pipe();
  const pid_t child = ::fork();
  if (child == 0) end_programs_after(pipe.reader.number(), record);
  if (child > 0) return std::move(pipe.writer);
  throw std::system_error(errno, std::generic_category(), "cannot start the process step-watcher");
}

}  // namespace stepd::daemon
