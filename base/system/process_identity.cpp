#include "base/system/process_identity.hpp"

#include <poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>

#include "base/system/file_descriptor.hpp"

namespace stepd::plugin {

std::string boot_id() {
  std::string id;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
  return id;
}

ProcessIdentity own_identity() {
  std::error_code unknown;
  return {::getpid(), std::filesystem::read_symlink("/proc/self/ns/pid", unknown), boot_id()};
}

/// Kernels before 5.3 and some sandboxes have no pidfd. There a zombie counts as running.
bool has_ended(std::int64_t pid) {
  const FileDescriptor process(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  if (!process.is_open()) return ::kill(static_cast<pid_t>(pid), 0) != 0 && errno == ESRCH;
  pollfd end{process.number(), POLLIN, 0};
  return ::poll(&end, 1, 0) > 0;
}

}  // namespace stepd::plugin
