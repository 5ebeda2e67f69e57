#include "host/executors/plugin_loader/crash_mark.hpp"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <system_error>
#include <utility>

#include "base/system/exit_watch.hpp"
#include "host/core/call/call_handle.hpp"
#include "host/core/call/current_call.hpp"
#include "host/executors/plugin_loader/build_on_stack.hpp"

namespace stepd::runtime {

namespace {

/// What stands in the file; its size and magic tell it from a torn or foreign one.
struct Mark {
  std::array<char, 8> magic{'s', 't', 'e', 'p', 'd', ' ', 'c', '2'};
  std::int64_t job = 0;
  std::uint64_t number = 0;  // 0: no call
  std::uint64_t build = 0;   // 0: none
};
static_assert(sizeof(Mark) == 32);

constexpr std::array fatal_signals{SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT};

// A signal handler can reach nothing but what has static storage: these are set while a CrashMark
// lives and read by the handlers alone.
std::atomic<int> mark_file{-1};
std::atomic<pid_t> mark_process{0};
std::array<struct sigaction, fatal_signals.size()> actions_before;

/// What a call has forked shares the file, and with vfork the memory, but not the blame.
bool is_marked_process() { return mark_process.load() == ::getpid(); }

/// Who is to blame when the calling thread brings the process down: the call it is at, else the
/// only call under way ("it ran alone"), unless the code is another build's; else none (A7). And
/// the build, also outside of any call.
std::pair<engine::CallId, engine::ModuleHash> suspect(const ucontext_t* interrupted) {
  if (const auto* here = plugin::current_call()) return {here->id, here->module};
  const auto build = plugin::build_on_stack(interrupted);
  const auto alone = plugin::CallHandle::only_call();
  if (alone && (!build || *build == alone->module)) return {alone->id, alone->module};
  return {{}, build.value_or(engine::ModuleHash{})};
}

void write_mark(const ucontext_t* interrupted) {
  if (!is_marked_process()) return;
  const int file = mark_file.exchange(-1);
  if (file < 0) return;
  const auto [call, build] = suspect(interrupted);
  const Mark mark{.job = call.job.value, .number = call.number, .build = build.value};
  // Nothing can be done about a failure here: then nobody is blamed.
  [[maybe_unused]] const auto written = ::pwrite(file, &mark, sizeof mark, 0);
}

void on_sudden_exit() { write_mark(nullptr); }

bool came_from_outside(const siginfo_t& signal) {
  return signal.si_code <= 0 && signal.si_pid != ::getpid();
}

extern "C" void on_fatal_signal(int signal, siginfo_t* signal_facts, void* interrupted) {
  const int error = errno;
  if (!came_from_outside(*signal_facts)) write_mark(static_cast<const ucontext_t*>(interrupted));
  for (std::size_t at = 0; at < fatal_signals.size(); ++at) {
    if (fatal_signals[at] == signal) ::sigaction(signal, &actions_before[at], nullptr);
  }
  ::raise(signal);  // held back until this handler returns
  errno = error;
}

// A plugin that calls exit() would run the host's destructors under its feet: end here instead.
extern "C" void on_exit_called() {
  if (mark_file.load() < 0 || !is_marked_process()) return;
  on_sudden_exit();
  exit_blaming_nobody(EXIT_FAILURE);
}

Blame read_mark(int file) {
  Mark mark;
  const Mark expected;
  if (::pread(file, &mark, sizeof mark, 0) != sizeof mark) return {};
  if (mark.magic != expected.magic) return {};
  Blame blame;
  if (mark.number != 0) blame.call = engine::CallId{.job = {mark.job}, .number = mark.number};
  if (mark.build != 0) blame.build = engine::ModuleHash{mark.build};
  return blame;
}

}  // namespace

CrashMark::CrashMark(const std::filesystem::path& file) {
  const int opened = ::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (opened < 0) {
    throw std::system_error(errno, std::generic_category(), "cannot open " + file.string());
  }
  found_ = read_mark(opened);
  // In place, so that the next one finds its room on a full disk, too.
  Mark nothing;
  nothing.magic = {};
  const bool is_clear = ::pwrite(opened, &nothing, sizeof nothing, 0) == sizeof nothing ||
                        ::ftruncate(opened, 0) == 0;
  if (!is_clear) {
    const int error = errno;
    ::close(opened);
    throw std::system_error(error, std::generic_category(), "cannot write " + file.string());
  }
  plugin::prepare_to_look_at_stacks();
  mark_process.store(::getpid());
  mark_file.store(opened);
  struct sigaction action {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_ONSTACK | SA_SIGINFO;
  ::sigemptyset(&action.sa_mask);
  for (std::size_t at = 0; at < fatal_signals.size(); ++at) {
    ::sigaction(fatal_signals[at], &action, &actions_before[at]);
  }
  plugin::hear_exits(on_sudden_exit);
  // Registered with every mark made, and inert once it is gone.
  std::atexit(on_exit_called);
  std::at_quick_exit(on_exit_called);
}

CrashMark::~CrashMark() {
  for (std::size_t at = 0; at < fatal_signals.size(); ++at) {
    ::sigaction(fatal_signals[at], &actions_before[at], nullptr);
  }
  plugin::hear_exits(nullptr);
  const int file = mark_file.exchange(-1);
  if (file >= 0) ::close(file);
}

void exit_blaming_nobody(int status) noexcept { plugin::exit_unheard(status); }

}  // namespace stepd::runtime
