#include "host/executors/plugin_process/last_words.hpp"

#include <execinfo.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdlib>

#include "base/system/exit_watch.hpp"
#include "host/core/call/current_call.hpp"
#include "host/executors/plugin_process/call_line.hpp"
#include "host/executors/plugin_process/crash/stack_capture.hpp"
#include "host/executors/plugin_process/peak_memory.hpp"

namespace stepd::contained {
namespace {

constexpr std::array fatal_signals{SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGSYS, SIGXCPU};

/// Finding the binaries of frames may wait for a lock that the dying thread holds.
constexpr unsigned words_take_at_most_s = 2;

// A signal handler can reach nothing but what has static storage.
std::atomic<LastWords*> page_words{nullptr};
std::atomic<pid_t> speaking_process{0};
std::atomic<pid_t> speaking_thread{0};
std::atomic<const char*> core_folder{nullptr};

struct Cause {
  std::uint32_t signal = 0;
  bool from_outside = false;
  const siginfo_t* facts = nullptr;  // Only a signal has these two.
  ucontext_t* context = nullptr;
};

void limit_the_time_to_speak() {
  struct sigaction usual {};
  usual.sa_handler = SIG_DFL;
  ::sigaction(SIGALRM, &usual, nullptr);
  sigset_t alarm_only;
  ::sigemptyset(&alarm_only);
  ::sigaddset(&alarm_only, SIGALRM);
  ::pthread_sigmask(SIG_UNBLOCK, &alarm_only, nullptr);
  ::alarm(words_take_at_most_s);
}

void speak(const Cause& cause) {
  // What a call has forked shares the page, and with vfork the memory, but not the end.
  if (speaking_process.load() != ::getpid()) return;
  pid_t first = 0;
  if (!speaking_thread.compare_exchange_strong(first, ::gettid())) {
    // The process is to end as the first has said, and not before that has said all.
    if (first != ::gettid()) ::poll(nullptr, 0, 1000 * words_take_at_most_s);
    return;
  }
  LastWords* words = page_words.load();
  words->signal = cause.signal;
  words->from_outside = cause.from_outside ? 1 : 0;
  words->line = plugin::current_call() == nullptr ? 0 : line_of_this_thread_plus_1();
  if (const auto cpu = cpu_of_this_call()) words->cpu_us = cpu->count();
  if (const auto kib = peak_memory_of(0)) words->memory_kib = static_cast<std::int64_t>(*kib);
  words->whole.store(1);
  limit_the_time_to_speak();
  if (cause.facts == nullptr) return capture_stack(*words);
  capture_stack(*words, *cause.facts, *cause.context);
}

void prepare_core_dump(const siginfo_t& facts) {
  const char* folder = core_folder.load();
  if (folder == nullptr) return;
  // The host aborts a call that does not stop, and kills the process before a dump would be whole.
  if (facts.si_code <= 0 && facts.si_pid == ::getppid()) {
    const rlimit no_core{0, 0};
    ::setrlimit(RLIMIT_CORE, &no_core);
    return;
  }
  ::unshare(CLONE_FS);  // The other threads still run, and keep their working directory.
  ::mkdir(folder, S_IRWXU);
  [[maybe_unused]] const int failed = ::chdir(folder);
}

extern "C" void on_last_signal(int signal, siginfo_t* facts, void* context) {
  prepare_core_dump(*facts);
  speak({.signal = static_cast<std::uint32_t>(signal),
         .from_outside = facts->si_code <= 0 && facts->si_pid != ::getpid(),
         .facts = facts,
         .context = static_cast<ucontext_t*>(context)});
  struct sigaction usual {};
  usual.sa_handler = SIG_DFL;
  ::sigaction(signal, &usual, nullptr);
  ::raise(signal);  // held back until this handler returns
}

void on_sudden_exit() { speak({}); }

extern "C" void on_quick_exit() { on_sudden_exit(); }

// What is left of an exit would take the host's part of this process down under its threads.
extern "C" void on_last_exit(int status, void*) {
  speak({});
  plugin::exit_unheard(status);
}

}  // namespace

void dump_core_into(const std::string& folder) { core_folder.store(folder.c_str()); }

void write_last_words_into(LastWords& words) {
  // What it loads on first use cannot be loaded in a signal handler.
  std::array<void*, 1> none{};
  ::backtrace(none.data(), 1);
  page_words.store(&words);
  speaking_process.store(::getpid());
  struct sigaction action {};
  action.sa_sigaction = on_last_signal;
  action.sa_flags = SA_ONSTACK | SA_SIGINFO;
  ::sigemptyset(&action.sa_mask);
  for (const int signal : fatal_signals) ::sigaction(signal, &action, nullptr);
  ::on_exit(on_last_exit, nullptr);
  std::at_quick_exit(on_quick_exit);
  plugin::hear_exits(on_sudden_exit);
}

}  // namespace stepd::contained
