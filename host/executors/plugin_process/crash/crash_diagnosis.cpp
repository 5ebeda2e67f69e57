#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>

#include "host/executors/plugin_process/crash/core_dumps.hpp"
#include "host/executors/plugin_process/live_process.hpp"
#include "host/executors/plugin_process/process_environment.hpp"

/// The parts of LiveProcess that prepare for a crash and explain it (A7).
namespace stepd::contained {

void LiveProcess::add_sanitizer(plugin::SpawnPlan& plan) const {
  auto& environment = plan.environment ? *plan.environment : plan.environment.emplace();
  for (const std::string& variable : sanitizer_.variables) set_variable(environment, variable);
  if (sanitizer_.preload.empty()) return;
  set_variable(environment, "LD_PRELOAD=" + sanitizer_.preload);
  // A runtime may execute the program again, so it needs a path that stays valid.
  plan.command.front() =
      "/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(floor_.program.number());
  plan.program.reset();
}

std::optional<LiveProcess::Fault> LiveProcess::sanitizer_fault() const {
  if (!sanitizer_.missing.empty()) {
    return Fault{"is built with a sanitizer, but " + sanitizer_.missing + " was not found",
                 "install it, or set STEPD_SANITIZER_RUNTIME to that shared library"};
  }
  if (sanitizer_.has_shadow_memory && limits_.memory_bytes) {
    return Fault{"is built with a sanitizer, which cannot run under memory_bytes_max",
                 "remove that limit from [process], or build without -fsanitize"};
  }
  return std::nullopt;
}

/// On a full disk, the plugin still runs, but without core dumps.
void LiveProcess::allow_core_dumps() {
  const auto folder = floor_.settings.cores / plugin_;
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (error) {
    limits_.core_dumps = false;
    floor_.settings.log(plugin_, STEPD_LOG_WARNING,
                        "no core dumps: cannot create " + folder.string() + ": " + error.message());
  } else if (limits_.fence.writes) {
    limits_.fence.writes->push_back(folder.string());
  }
}

std::filesystem::path LiveProcess::core_folder() const {
  if (!limits_.core_dumps) return {};
  return floor_.settings.cores / plugin_ / std::to_string(process_);
}

StackTrace LiveProcess::symbolized(const StackTrace& trace) const {
  if (trace.empty()) return {};
  StackTrace resolved = floor_.settings.symbolize(trace);
  for (StackFrame& frame : resolved) frame.is_plugin = frame.binary == module_.native();
  return resolved;
}

Death LiveProcess::diagnosed_death() {
  Death end = death();
  // A report that the process survived says nothing about a later crash.
  if (end.signal == SIGABRT && std::ranges::any_of(end.backtrace, is_of_sanitizer)) {
    end.sanitizer_report = sanitizer_report_.lines();
    if (!end.sanitizer_report.empty()) end.printed.clear();
  }
  end.backtrace = symbolized(end.backtrace);
  const bool has_crashed = end.by_host == Death::ByHost::no && WIFSIGNALED(end.status) &&
                           (end.told || WCOREDUMP(end.status));
  if (limits_.core_dumps && has_crashed) {
    end.core_dump = describe_core_dump(core_folder(), end.status, floor_.settings.command.front());
    remove_old_core_dumps(core_folder().parent_path());
  }
  return end;
}

}  // namespace stepd::contained
