#include "host/executors/plugin_loader/crash_mark.hpp"

#include <dlfcn.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <cstdlib>
#include <functional>
#include <latch>
#include <thread>

#include "base/system/alternate_stack.hpp"
#include "host/core/call/call_context.hpp"
#include "host/core/call/current_call.hpp"
#include "host/executors/plugin_loader/module_folder.hpp"
#include "host/executors/plugin_loader/plugin_start.hpp"
#include "tests/call/kept_ports.hpp"
#include "tests/support/child_process.hpp"
#include "tests/support/temporary_folder.hpp"

namespace stepd::runtime {
namespace {

const engine::CallId first{.job = {11}, .number = 3};
const engine::CallId second{.job = {12}, .number = 4};

/// A call under way in this process, whose code runs on no thread in particular.
class UnderWay {
 public:
  explicit UnderWay(const engine::CallId& id, engine::ModuleHash build = {})
      : step_{.type = {.module = build}},
        request_{.id = id},
        call_(step_, request_, ports_, {}, limits_) {}

 private:
  const plugin::StepModule step_;
  const engine::CallRequest request_;
  const engine::Limits limits_;
  plugin::KeptPorts ports_;
  plugin::CallContext call_;
};

/// Says that this thread runs the call's code, as run_call does.
class Running {
 public:
  explicit Running(const engine::CallId& call) : call_{.id = call} {}

 private:
  plugin::CurrentCall call_;
  plugin::CallMark mark_{call_};
};

/// What the host before left in its mark, and how it ended.
struct Left {
  std::optional<engine::CallId> blamed;
  std::optional<engine::ModuleHash> build;
  int status = 0;
};

/// Lets a process of its own die of `body`, and `meanwhile` happen to it.
Left left_after(const std::function<void()>& body,
                const std::function<void(support::ChildProcess&)>& meanwhile = {}) {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "crash";
  support::ChildProcess child([&] {
    // Not the sanitizers' business: dying is what is wanted here.
    for (const int signal : {SIGSEGV, SIGABRT, SIGBUS, SIGFPE, SIGILL}) ::signal(signal, SIG_DFL);
    const CrashMark mark(file);
    body();
    return 0;
  });
  if (meanwhile) meanwhile(child);
  const int status = child.wait();
  const CrashMark next(file);
  return {next.found().call, next.found().build, status};
}

std::optional<engine::CallId> blamed_after(const std::function<void()>& body) {
  return left_after(body).blamed;
}

/// A function of a module that was loaded as plugins are.
void (*found_in_module(const char* name,
                       const std::filesystem::path& file = STEPD_TEST_LEAVING_MODULE))(int) {
  void* const module = ::dlopen(file.c_str(), RTLD_NOW | RTLD_LOCAL);
  if (!module) throw std::runtime_error(::dlerror());
  return reinterpret_cast<void (*)(int)>(::dlsym(module, name));
}

TEST_CASE("A7: the call that brings the host down by a signal is blamed") {
  const int signal = GENERATE(SIGSEGV, SIGABRT, SIGFPE, SIGILL, SIGBUS);
  const auto blamed = blamed_after([signal] {
    const UnderWay call(first);
    const plugin::AlternateStack stack;
    const Running running(first);
    ::raise(signal);
  });
  CHECK(blamed == first);
}

TEST_CASE("A7: a call that exits is blamed") {
  const bool quick = GENERATE(false, true);
  const auto blamed = blamed_after([quick] {
    const UnderWay call(first);
    const Running running(first);
    if (quick) std::quick_exit(0);
    std::exit(0);
  });
  CHECK(blamed == first);
}

TEST_CASE("A7: a module's call that exits without any exit function is blamed") {
  const char* const way = GENERATE("leave_by__exit", "leave_by__Exit");
  const auto left = left_after([way] {
    const UnderWay call(first);
    const Running running(first);
    found_in_module(way)(70);
  });
  CHECK(left.blamed == first);
  CHECK(left.status == 70);
}

TEST_CASE("A7: the host that ends itself while a call runs blames nobody") {
  const auto left = left_after([] {
    const UnderWay call(first);
    exit_blaming_nobody(7);
  });
  CHECK_FALSE(left.blamed);
  CHECK(left.status == 7);
}

TEST_CASE("A7: a signal sent by another process blames nobody") {
  const int signal = GENERATE(SIGABRT, SIGSEGV);
  std::array<int, 2> begun{};
  REQUIRE(::pipe(begun.data()) == 0);
  const auto left = left_after(
      [&] {
        const UnderWay call(first);
        const Running running(first);
        if (::write(begun[1], "!", 1) == 1) ::pause();
      },
      [&](support::ChildProcess& child) {
        char word = 0;
        REQUIRE(::read(begun[0], &word, 1) == 1);
        child.send(signal);
      });
  ::close(begun[0]);
  ::close(begun[1]);
  CHECK_FALSE(left.blamed);
  CHECK(left.status == -signal);
}

TEST_CASE("A7: a process that a call forks may end as it likes") {
  const bool by_signal = GENERATE(false, true);
  const auto left = left_after([by_signal] {
    const UnderWay call(first);
    const Running running(first);
    support::ChildProcess forked([by_signal] {
      if (by_signal) std::abort();
      return 5;
    });
    exit_blaming_nobody(forked.wait() == (by_signal ? -SIGABRT : 5) ? 0 : 1);
  });
  CHECK_FALSE(left.blamed);
  CHECK(left.status == 0);
}

TEST_CASE("A7: of several calls under way the one on the crashing thread is blamed") {
  const auto blamed = blamed_after([] {
    std::latch other_began(1);
    std::latch never(1);
    std::thread other([&] {
      const UnderWay call(second);
      other_began.count_down();
      never.wait();
    });
    const UnderWay call(first);
    const Running running(first);
    other_began.wait();
    std::abort();
  });
  CHECK(blamed == first);
}

TEST_CASE("A7: a crash on a thread without a call blames the only call under way") {
  const auto blamed = blamed_after([] {
    const UnderWay call(first);
    std::thread([] { std::abort(); }).join();
  });
  CHECK(blamed == first);
}

TEST_CASE("A7: a crash on a thread without a call blames nobody when two calls were under way") {
  const auto blamed = blamed_after([] {
    const UnderWay call(first);
    std::thread([] {
      const UnderWay another(second);
      std::thread([] { std::abort(); }).join();
    }).join();
  });
  CHECK_FALSE(blamed);
}

TEST_CASE("A7: a crash without any call under way blames nobody") {
  const auto blamed = blamed_after([] {
    { const UnderWay call(first); }
    std::abort();
  });
  CHECK_FALSE(blamed);
}

TEST_CASE("A7: a build whose thread brings the host down outside of any call is found out") {
  const char* const way = GENERATE("abort_on_a_thread", "fault_on_a_thread",
                                   "call_nothing_on_a_thread", "exit_on_a_thread");
  const support::TemporaryFolder root;
  const plugin::ModuleFolder modules(root.path() / "modules");
  const std::string bytes = plugin::bytes_in(STEPD_TEST_LEAVING_MODULE).value();
  const plugin::Module module = modules.module_of(bytes);
  modules.keep(module, bytes);

  const auto left = left_after([&] { found_in_module(way, module.file)(70); });

  CHECK(left.build == module.hash);
  CHECK_FALSE(left.blamed);
}

TEST_CASE("A7: a call that ran alone is blamed with its build unless the code was another's") {
  const support::TemporaryFolder root;
  const plugin::ModuleFolder modules(root.path() / "modules");
  const std::string bytes = plugin::bytes_in(STEPD_TEST_LEAVING_MODULE).value();
  const plugin::Module module = modules.module_of(bytes);
  modules.keep(module, bytes);
  constexpr engine::ModuleHash build{77};

  const auto own = left_after([&] {
    const UnderWay call(first, build);
    std::thread([] { std::abort(); }).join();
  });
  const auto other = left_after([&] {
    const UnderWay call(first, build);
    found_in_module("abort_on_a_thread", module.file)(70);
  });

  CHECK(own.blamed == first);
  CHECK(own.build == build);
  CHECK_FALSE(other.blamed);
  CHECK(other.build == module.hash);
}

TEST_CASE("A7: a build that brings the host down while it is loaded is found out") {
  constexpr engine::ModuleHash build{77};
  const auto left = left_after([&] {
    const UnderWay call(first);
    const plugin::StartMark mark(build);
    std::abort();
  });
  CHECK(left.build == build);
  CHECK_FALSE(left.blamed);
}

TEST_CASE("a crash mark is read once") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "crash";
  support::ChildProcess child([&]() -> int {
    ::signal(SIGABRT, SIG_DFL);
    const CrashMark mark(file);
    const UnderWay call(first);
    std::abort();
  });
  REQUIRE(child.wait() == -SIGABRT);

  { CHECK(CrashMark(file).found().call == first); }
  CHECK(CrashMark(file).found() == Blame{});
}

}  // namespace
}  // namespace stepd::runtime
