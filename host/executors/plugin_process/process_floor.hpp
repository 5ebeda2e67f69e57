#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "base/system/scratch_folder.hpp"
#include "host/core/call/secrets.hpp"
#include "host/executors/plugin_process/crash/stack_trace.hpp"
#include "host/executors/plugin_process/plugin_program.hpp"
#include "host/executors/plugin_process/process_limits.hpp"
#include "host/executors/plugin_process/process_record.hpp"
#include "host/executors/plugin_process/supervisor.hpp"
#include "model/definition.hpp"

namespace stepd::contained {

/// What the process of a plugin needs if the plugin was built with a sanitizer.
struct SanitizerSetup {
  std::vector<std::string> variables{};  // "NAME=value"
  bool has_shadow_memory = false;        // It reserves terabytes of addresses.
  std::string preload{};                 // These libraries must be loaded before all others.
  std::string missing{};                 // It names the runtime if that was not found.
};

/// How processes of plugins are started and treated.
struct ProcessSettings {
  // Program and first arguments; the plugin's id is added, for whoever lists processes. The program
  // does nothing but call module_main (see plugin_program).
  std::vector<std::string> command;
  std::filesystem::path record{};  // see ProcessRecord; empty: none is kept
  // Where processes that may not write anywhere have a folder of their own, as long as this host is
  // there; empty: they have none. The scratch folders of calls are in it too.
  std::filesystem::path scratch{};
  // How many files they may have open where nothing else is configured, if not as many as this
  // process.
  std::optional<std::uint64_t> files{};
  std::chrono::milliseconds open_limit = std::chrono::seconds(20);
  std::chrono::milliseconds start_limit = std::chrono::seconds(10);  // a plugin's init
  // From the wish that a call stop until its process is killed.
  std::chrono::milliseconds stop_grace = std::chrono::seconds(5);
  ProcessLimits process{};                                         // of those not named here:
  std::map<std::string, ProcessLimits, std::less<>> process_of{};  // by plugin id
  // Variables that processes see beside those that show the way (PATH, HOME, …); a name that ends
  // with a star stands for all that begin so.
  std::vector<std::string> environment{};
  std::string host_version;
  engine::Limits limits;
  // What a plugin says outside of calls, and what it prints. Any thread.
  std::function<void(std::string_view plugin, std::int32_t level, std::string_view text)> log;
  std::filesystem::path cores{};  // Core dumps go to `<cores>/<plugin>/<process id>/`.
  // `host/executors/diagnostics` has these two. Any thread may call them.
  std::function<StackTrace(const StackTrace&)> symbolize = std::identity();
  std::function<SanitizerSetup(const std::filesystem::path& module)> sanitizer_setup =
      [](const std::filesystem::path&) { return SanitizerSetup{}; };

  [[nodiscard]] const ProcessLimits& limits_of(std::string_view plugin) const {
    const auto named = process_of.find(plugin);
    return named == process_of.end() ? process : named->second;
  }
};

/// What all processes of plugins share.
struct ProcessFloor {
  explicit ProcessFloor(ProcessSettings how)
      : settings(std::move(how)), program(open_program(settings.command.front())) {
    if (!settings.record.empty()) record.emplace(settings.record);
    if (!settings.scratch.empty()) plugin::remove_scratch_folder(settings.scratch);
  }

  const ProcessSettings settings;
  const plugin::FileDescriptor program;
  std::optional<ProcessRecord> record;
  Supervisor supervisor;
};

}  // namespace stepd::contained
