#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "host/core/call/step_call.hpp"
#include "host/core/engine/engine.hpp"
#include "host/executors/plugin_loader/plugin_description.hpp"
#include "host/executors/plugin_process/crash/stack_trace.hpp"
#include "host/executors/plugin_process/process_limits.hpp"

/// What a host and the process of a plugin say to each other, one message a packet. Both are the
/// same build, so the form has no versions; but the host believes nothing of what it reads.
namespace stepd::contained {

/// What came is no message: the process is not to be trusted any more.
struct BadMessage : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// A packet came with a descriptor that the receiver could not take, as at its limit of open files.
struct DescriptorLost : BadMessage {
  using BadMessage::BadMessage;
};

// Of the process as a whole.

struct OpenModule {
  std::string file;
  std::string configuration;  // a JSON object
  std::int32_t host = 0;      // its process id
  ProcessLimits limits{};
  std::string core_folder{};  // It is empty if core dumps are off.
  bool has_preload = false;   // LD_PRELOAD names a sanitizer's runtime.
};
struct StartPlugin {
  std::string host_version;
  engine::Limits limits;
  std::string scratch{};  // See StepModule.
  bool runs_init = true;
};
/// With a socket, which serves one call at a time.
struct OpenLine {
  std::uint32_t number = 0;  // its place in the shared page
};
struct Quiesce {
  engine::Duration budget{};
};
using ToModule = std::variant<OpenModule, StartPlugin, OpenLine, Quiesce>;

/// What describe made of it; the host checks it once more.
struct Described {
  std::string id;
  std::string version;
  std::string sdk;
  std::vector<engine::StepType> steps;
};
/// It cannot be loaded, does not describe itself, or does not start.
struct Unfit {
  std::string fact;
  std::string cure{};  // empty: another build
};
struct Started {
  bool has_threads = false;  // of its own, which its quiesce ends
};
/// Outside of calls.
struct Says {
  std::int32_t level = 0;
  std::string text;
};
struct Quiesced {
  std::string trouble;  // empty: none
};
using FromModule = std::variant<Described, Unfit, Started, Says, Quiesced>;

// Of one call.

/// Both ends stay awake for so long when a call takes next to no time.
inline constexpr std::chrono::microseconds awake_for_quick_calls{30};

/// Runs them one after the other, each if it may still begin (CallGate).
struct RunCalls {
  std::uint32_t serial = 0;  // of the first, among this line's calls; a stop names it
  engine::TimePoint now{};   // by the host's clock, which may play time
  std::uint32_t board = 0;   // where they are answered if they are several, unless they ask
  std::vector<engine::CallRequest> requests;
};
struct TimeNow {
  engine::TimePoint wall{};
  engine::Duration steady{};  // since the steady clock began
};
/// The host could not do what it was asked.
struct Trouble {
  std::string what;
};
/// Of a job or an undo that the call may start, only that there is one is said: the host keeps them
/// in the order in which it has answered so.
using ToCall = std::variant<RunCalls, plugin::HostAnswer, TimeNow, Trouble>;

struct Ended {
  std::uint32_t serial = 0;  // as in RunCalls
  engine::Outcome outcome;
  std::vector<std::uint32_t> kept;  // of each of its spawns, its place among those the host keeps
  StackTrace thrown_at{};           // It is set if an exception has escaped from the step.
};
struct TellTime {};
// Answered by nothing.
struct Alive {};
struct Progress {
  std::uint32_t permille = 0;
  std::string note;
};
struct LogLine {
  std::int32_t level = 0;
  std::string message;
  std::string fields_json;
};
struct Prints {
  std::string text;  // any part of a line, or several
};
struct Chunk {
  std::string json;
};
using FromCall =
    std::variant<Ended, plugin::CallQuestion, TellTime, Alive, Progress, LogLine, Prints, Chunk>;

/// What a call may start with this answer, but for its key; nothing: nothing.
[[nodiscard]] std::optional<engine::Spawn> startable(const plugin::HostAnswer& answer);

[[nodiscard]] std::string encode(const ToModule& message);
[[nodiscard]] std::string encode(const FromModule& message);
[[nodiscard]] std::string encode(const ToCall& message);
[[nodiscard]] std::string encode(const FromCall& message);
/// With these requests, which stay where they are.
[[nodiscard]] std::string encode_calls(const RunCalls& calls,
                                       std::span<const engine::CallRequest* const> requests);
/// Throw BadMessage.
[[nodiscard]] ToModule to_module(std::string_view bytes);
[[nodiscard]] FromModule from_module(std::string_view bytes);
[[nodiscard]] ToCall to_call(std::string_view bytes);
[[nodiscard]] FromCall from_call(std::string_view bytes);

}  // namespace stepd::contained
