#include "host/executors/plugin_process/module_main.hpp"

#include <dlfcn.h>
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <boost/json.hpp>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <list>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "base/json/json_value.hpp"
#include "base/system/alternate_stack.hpp"
#include "base/system/exit_watch.hpp"
#include "host/executors/plugin_loader/module_library.hpp"
#include "host/executors/plugin_loader/plugin_init.hpp"
#include "host/executors/plugin_process/call_line.hpp"
#include "host/executors/plugin_process/confinement.hpp"
#include "host/executors/plugin_process/last_words.hpp"
#include "host/executors/plugin_process/line_messages.hpp"
#include "host/executors/plugin_process/own_process.hpp"
#include "host/executors/plugin_process/packet_line.hpp"
#include "host/executors/plugin_process/process_environment.hpp"
#include "host/executors/plugin_process/shared_page.hpp"
#include "host/executors/plugin_process/step_prints.hpp"

namespace stepd::contained {
namespace {

using plugin::FileDescriptor;

/// Neither destructors nor exit functions of the plugin are of interest any more.
[[noreturn]] void leave() { plugin::exit_unheard(0); }

void obey(const ProcessLimits& limits) {
  const auto set = [](__rlimit_resource resource, const std::optional<std::uint64_t>& most) {
    if (!most) return;
    const rlimit both{*most, *most};
    // A host that may do less itself has passed that on already.
    static_cast<void>(::setrlimit(resource, &both));
  };
  rlimit core{};
  ::getrlimit(RLIMIT_CORE, &core);
  set(RLIMIT_CORE, limits.core_dumps ? core.rlim_max : 0);
  set(RLIMIT_AS, limits.memory_bytes);
  // Each of the C library's arenas takes 64 MiB of addresses, and there are eight a processor.
  if (limits.memory_bytes) ::mallopt(M_ARENA_MAX, 2);
  if (limits.cpu_seconds) {
    // First the signal that says what is wrong, which a process can tell of; then its end.
    const rlimit both{*limits.cpu_seconds, *limits.cpu_seconds + 1};
    static_cast<void>(::setrlimit(RLIMIT_CPU, &both));
  }
  set(RLIMIT_NOFILE, limits.files);
  set(RLIMIT_NPROC, limits.processes);
}

void set_default_stack_size() {
  pthread_attr_t defaults;
  if (::pthread_getattr_default_np(&defaults) != 0) return;
  ::pthread_attr_setstacksize(&defaults, thread_stack_bytes());
  ::pthread_setattr_default_np(&defaults);
  ::pthread_attr_destroy(&defaults);
}

/// The programs that a step starts do not inherit what was set for this process's loader.
void unset_loader_tunables() {
  // NOLINTBEGIN(concurrency-mt-unsafe)
  const char* tunables = std::getenv("GLIBC_TUNABLES");
  if (tunables != nullptr && tunables == loader_tunables) ::unsetenv("GLIBC_TUNABLES");
  // NOLINTEND(concurrency-mt-unsafe)
}

class ModuleProcess final {
 public:
  explicit ModuleProcess(PrepareSteps prepare)
      : prepare_(std::move(prepare)),
        host_(FileDescriptor(host_descriptor)),
        memory_(FileDescriptor(page_descriptor)) {
    write_last_words_into(memory_.page().last_words);
  }

  /// Does what the host says, one after the other.
  [[noreturn]] void serve() {
    while (true) {
      auto received = receive();
      auto* message = std::get_if<PacketLine::Message>(&received);
      if (message == nullptr) {
        // A host that ends or lets go of this process kills it: the plugin has closed the line. The
        // host sees that, too, and tells it better than an exit status would.
        std::fputs("stepd: the line to stepd is closed\n", stderr);
        std::this_thread::sleep_for(std::chrono::seconds(1));
        leave();
      }
      std::visit([&](const auto& wish) { fulfil(wish, std::move(message->file)); },
                 to_module(message->bytes));
    }
  }

 private:
  /// A new line that arrives at the limit of open files is dropped; the host sees it closed.
  [[nodiscard]] PacketLine::Received receive() {
    while (true) {
      try {
        return host_.receive();
      } catch (const DescriptorLost&) {
        if (!stops_) throw;  // not started: it was no line
      }
    }
  }

  void fulfil(const OpenModule& wish, FileDescriptor) {
    if (::getppid() != wish.host) leave();  // it ended before this process could be told to follow
    obey(wish.limits);
    core_folder_ = wish.core_folder;
    if (!core_folder_.empty()) dump_core_into(core_folder_);
    // The programs that a step starts are not sanitized.
    if (wish.has_preload) ::unsetenv("LD_PRELOAD");  // NOLINT(concurrency-mt-unsafe)
    if (auto fault = step_behind(wish.limits.fence, landlock_version())) {
      return say(Unfit{std::move(fault->fact), std::move(fault->cure)});
    }
    auto opened = plugin::open_module(wish.file, wish.configuration);
    if (auto* bad = std::get_if<plugin::BadDescription>(&opened)) {
      return say(Unfit{std::move(bad->fact), std::move(bad->cure)});
    }
    library_ = std::get<plugin::ModuleLibrary>(std::move(opened));
    // As in a program, what the plugin opens later finds the symbols of the libraries that it
    // links.
    static_cast<void>(::dlopen(wish.file.c_str(), RTLD_NOW | RTLD_NOLOAD | RTLD_GLOBAL));
    configuration_ = wish.configuration;
    const auto& [id, version, sdk, steps] = library_->description;
    Described described{id, version, sdk, {}};
    for (const auto& step : steps) described.steps.push_back(step.type);
    say(described);
  }

  void fulfil(const StartPlugin& wish, FileDescriptor) {
    if (!library_) leave();
    const auto configuration = text::value_of(configuration_).as_object();
    const auto values = plugin::by_key(configuration);
    for (plugin::StepModule& step : library_->description.steps) {
      step.configuration = values;
      step.scratch = wish.scratch;
      served_.steps.push_back(step);
    }
    prepare_(served_.steps);
    served_.limits = wish.limits;
    host_facts_.emplace(wish.host_version, [this](std::int32_t level, std::string_view text) {
      say(Says{level, std::string(text)});
    });
    if (wish.runs_init) {
      if (auto fact = plugin::initialise(*library_->plugin, *host_facts_, configuration_)) {
        return say(Unfit{*std::move(fact)});
      }
    }
    stops_.emplace([this] { pass_on_stops(); });
    say(Started{.has_threads = wish.runs_init && STEPD_HAS_FUNCTION(library_->plugin, quiesce)});
  }

  void fulfil(const OpenLine& wish, FileDescriptor socket) {
    if (wish.number >= lines_max) leave();
    const std::scoped_lock lock(lines_mutex_);
    CallLine& line = lines_.emplace_back(wish.number, std::move(socket), served_, memory_, peak_);
    const auto serve = [&line] {
      // What is wrong on a line between a host and itself cannot be mended here.
      try {
        line.serve();
      } catch (const std::exception& error) {
        std::fprintf(stderr, "stepd: a line to the host has failed: %s\n", error.what());
        leave();
      }
    };
    try {
      threads_.emplace_back(serve);
    } catch (const std::system_error&) {
      lines_.pop_back();  // the host sees the line closed, and the call waits for another one
    }
  }

  void fulfil(const Quiesce& wish, FileDescriptor) {
    Quiesced answer;
    const auto budget = std::chrono::floor<std::chrono::milliseconds>(wish.budget);
    if (library_) {
      answer.trouble = plugin::quiesce(*library_->plugin, budget).value_or(std::string());
    }
    say(answer);
    leave();
  }

  void say(const FromModule& message) {
    const std::scoped_lock lock(saying_);
    if (!host_.send(encode(message))) leave();
  }

  void pass_on_stops() {
    while (true) {
      const std::uint32_t known = memory_.page().stops.load();
      {
        const std::scoped_lock lock(lines_mutex_);
        for (CallLine& line : lines_) line.look_for_stop();
      }
      memory_.wait_for_stop(known);
    }
  }

  const PrepareSteps prepare_;
  const plugin::AlternateStack signal_stack_;
  std::string core_folder_;
  PacketLine host_;
  const SharedMemory memory_;
  std::mutex saying_;  // one message at a time
  std::optional<plugin::ModuleLibrary> library_;
  std::string configuration_;                    // a JSON object
  std::optional<plugin::HostFacts> host_facts_;  // the plugin may keep it
  Served served_;
  PeakMemory peak_;
  std::mutex lines_mutex_;  // guards lines_
  std::list<CallLine> lines_;
  // These end with the process.
  std::list<std::thread> threads_;
  std::optional<std::thread> stops_;
};

}  // namespace

void module_main(PrepareSteps prepare) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  ::prctl(PR_SET_NAME, "stepd-plugin");  // it was started by a descriptor, which has no name
  ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  ::signal(SIGPIPE, SIG_IGN);
  for (const int own : {host_descriptor, page_descriptor}) ::fcntl(own, F_SETFD, FD_CLOEXEC);
  set_default_stack_size();
  unset_loader_tunables();
  try {
    mark_own_process();
    give_prints_to_calls();
    // Never taken down: its threads run to the end of the process.
    static auto* const process = new ModuleProcess(std::move(prepare));
    process->serve();
  } catch (const std::exception& error) {
    std::fprintf(stderr, "stepd: the process of a plugin cannot go on: %s\n", error.what());
  }
  plugin::exit_unheard(1);
}

}  // namespace stepd::contained
