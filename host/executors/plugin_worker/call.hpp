#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "base/system/kill_timer.hpp"
#include "host/core/call/step_call.hpp"

namespace stepd::plugin_worker {

class HostSession;

/// Unlike the steady clock, it goes on while the machine is suspended, as a lease does.
struct Clock {
  using duration = std::chrono::nanoseconds;
  using rep = duration::rep;
  using period = duration::period;
  using time_point = std::chrono::time_point<Clock>;
  static time_point now() { return time_point(plugin::time_since_boot()); }
};

/// The step types of one build, by name. The registry and the calls share them.
using Steps = std::map<std::string, std::shared_ptr<const plugin::StepModule>, std::less<>>;

/// The types that send requests, with the timeouts of the worker's configuration (C8).
using Connectors = std::map<std::string, engine::Connector, std::less<>>;

/// A call from its message to its result.
struct Call {
  std::uint64_t number = 0;
  std::string ticket{};
  Clock::time_point arrived_at = Clock::now();
  engine::CallRequest request{};
  std::vector<engine::StepBlob> records{};   // These are its checkpoints and memos.
  std::string files{};                       // The daemon has the job's folder there.
  std::optional<std::int64_t> files_user{};  // It is absent if the folder is open to a group.
  std::shared_ptr<const plugin::StepModule> step{};
  std::stop_source stop{};
  std::uint32_t sends = 0;  // Its checkpoints have had so many jobs and messages.

  // The session's lock guards the rest.
  bool is_stopped_by_host = false;
  HostSession* session = nullptr;  // Nothing is sent about a call that no session has any more.
  Clock::time_point next_beat_at{};
  std::string unsent_beat{};
  std::uint64_t dropped_lines = 0;
  std::uint64_t chunks = 0;
  bool is_last_chunk_lost = false;
};

/// The session and the thread that runs the call share it.
using SharedCall = std::shared_ptr<Call>;

}  // namespace stepd::plugin_worker
