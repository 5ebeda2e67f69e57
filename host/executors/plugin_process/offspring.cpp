#include "host/executors/plugin_process/offspring.hpp"

#include <signal.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <charconv>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <string>

#include "base/system/file_descriptor.hpp"

namespace stepd::contained {
namespace {

/// Whoever starts processes faster than they are found is looked for again later.
constexpr int looks_max = 20;

/// Different for each, and more than a hundred thousand years.
rlim_t mark_of(const OneProcess& process) {
  constexpr unsigned bits_of_number = 22;  // the kernel has no more processes (PID_MAX_LIMIT)
  return (rlim_t{1} << 62U) | (rlim_t{process.began} << bits_of_number) |
         static_cast<rlim_t>(process.number);
}

/// What /proc tells of one process.
struct Seen {
  char state = 'X';
  std::uint64_t flags = 0;
  std::uint64_t began = 0;

  [[nodiscard]] bool lives() const { return state != 'Z' && state != 'X'; }
};

Seen look_at(pid_t process) {
  std::ifstream file("/proc/" + std::to_string(process) + "/stat");
  std::string line;
  std::getline(file, line);
  // The second field is the program's name, which may hold anything.
  const auto name_ends = line.rfind(')');
  if (name_ends == std::string::npos) return {};
  std::istringstream rest(line.substr(name_ends + 1));
  Seen seen;
  rest >> seen.state;
  constexpr int fields_between_state_and_flags = 5;
  constexpr int fields_between_flags_and_start = 12;
  std::string skipped;
  for (int field = 0; field < fields_between_state_and_flags; ++field) rest >> skipped;
  rest >> seen.flags;
  for (int field = 0; field < fields_between_flags_and_start; ++field) rest >> skipped;
  rest >> seen.began;
  return rest ? seen : Seen{};
}

std::vector<pid_t> all_processes() {
  std::vector<pid_t> all;
  std::error_code gone;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", gone)) {
    const std::string name = entry.path().filename();
    pid_t process = 0;
    const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), process);
    if (error == std::errc{} && end == name.data() + name.size()) all.push_back(process);
  }
  return all;
}

bool is_of(const OneProcess& first, pid_t process) {
  if (process == first.number && look_at(process).began == first.began) return true;
  rlimit limit{};
  return ::prlimit(process, RLIMIT_RTTIME, nullptr, &limit) == 0 &&
         limit.rlim_max == mark_of(first);
}

/// Held by descriptor while it is looked at again, so that the signal meets nobody else.
bool kill_if_of(const OneProcess& first, pid_t process) {
  if (!is_of(first, process)) return false;
  const plugin::FileDescriptor held(static_cast<int>(::syscall(SYS_pidfd_open, process, 0)));
  if (!held.is_open() || !is_of(first, process) || !look_at(process).lives()) return false;
  return ::syscall(SYS_pidfd_send_signal, held.number(), SIGKILL, nullptr, 0) == 0;
}

}  // namespace

OneProcess one_process(pid_t number) { return {number, look_at(number).began}; }

Activity activity_of(pid_t process) {
  constexpr std::uint64_t exiting_flag = 0x4;  // the kernel's PF_EXITING; see proc(5)
  const Seen seen = look_at(process);
  if (seen.began == 0) return Activity::idle;  // /proc does not show it
  if (!seen.lives() || (seen.flags & exiting_flag) != 0) return Activity::exiting;
  return seen.state == 'R' || seen.state == 'D' ? Activity::busy : Activity::idle;
}

void mark_offspring_of(const OneProcess& process) {
  const rlimit mark{mark_of(process), mark_of(process)};
  static_cast<void>(::prlimit(process.number, RLIMIT_RTTIME, &mark, nullptr));
}

std::vector<pid_t> kill_with_offspring(const OneProcess& process) {
  // Who is told to die starts nobody any more: a look that finds nobody new has found all.
  std::set<pid_t> told;
  for (int look = 0; look < looks_max; ++look) {
    const std::size_t before = told.size();
    for (const pid_t each : all_processes()) {
      if (!told.contains(each) && kill_if_of(process, each)) told.insert(each);
    }
    if (told.size() == before) break;
  }
  std::vector<pid_t> left;
  for (const pid_t each : told) {
    if (look_at(each).lives()) left.push_back(each);
  }
  return left;
}

}  // namespace stepd::contained
