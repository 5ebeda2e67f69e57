#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "host/core/call/fence.hpp"
#include "model/time.hpp"

namespace stepd::contained {

/// What one process may use at most, of all its calls together, and what it may reach; the kernel
/// sees to it. Absent: as much as the host itself.
struct ProcessLimits {
  std::optional<std::uint64_t> memory_bytes{};  // of addresses (RLIMIT_AS)
  std::optional<std::uint64_t> cpu_seconds{};   // since it began
  std::optional<std::uint64_t> files{};         // open at a time
  std::optional<std::uint64_t> processes{};     // of the host's user, threads counted
  plugin::Fence fence{};
  // Without a call for so long it ends, unless its plugin has threads of its own; absent: never.
  std::optional<engine::Duration> idle_after = std::chrono::minutes(10);
  bool core_dumps = false;
  std::uint32_t count = 1;        // Each build has so many processes.
  std::uint32_t concurrency = 0;  // It bounds the calls in each process. Zero means no bound.
  bool is_exclusive = false;  // `count` bounds the processes of all builds and suspects together.
  // These two replace `start_limit` and `stop_grace` of ProcessSettings.
  std::optional<engine::Duration> start_limit{};
  std::optional<engine::Duration> kill_after{};
  std::vector<std::string> variables{};  // Each is "NAME=value", and may contain "{process}".
  // A process is replaced after so many calls, or at this resident size. Zero means never (A13).
  std::uint32_t calls_max = 0;
  std::uint64_t resident_bytes_max = 0;
  friend bool operator==(const ProcessLimits&, const ProcessLimits&) = default;
};

/// The size of a thread's stack in a plugin's process, which inherits this one's RLIMIT_STACK.
[[nodiscard]] std::uint64_t thread_stack_bytes();

}  // namespace stepd::contained
