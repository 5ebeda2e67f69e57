#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "host/core/call/call_limits.hpp"
#include "host/executors/workers/message.hpp"
#include "model/call_request.hpp"
#include "model/definition.hpp"
#include "model/outcome.hpp"
#include "model/pending_sends.hpp"

/// Converts between the engine's calls and the messages `call` and `result`.
namespace stepd::workers {

/// One result can submit so many jobs (H8).
inline constexpr std::size_t submitted_jobs_max = plugin::call_limits::submits_max;

/// What a session adds to a request.
struct Placement {
  std::uint64_t number = 0;
  bool is_ahead = false;
  bool is_isolated = false;
  std::string ticket{};  // It is empty unless the worker keeps its calls.
  std::span<const std::string> labels{};
  bool is_for_plugin = false;
  std::string_view execute_checkpoint{};  // See PreparedCall for this and the next.
  std::string_view memos{};
  std::string files{};  // This is the job's folder, if one is configured.
  bool has_files_group = false;
};

[[nodiscard]] std::string call_message(const engine::CallRequest& request,
                                       const Placement& placement, engine::TimePoint now);

/// Reads a result, apart from its checkpoint, and checks it like the answer of a plugin. Whatever
/// is wrong with it becomes the outcome `bad_answer` (A10).
[[nodiscard]] engine::Outcome outcome_of(const Message& result, const engine::CallRequest& request,
                                         const engine::Limits& limits, engine::TimePoint now);

[[nodiscard]] engine::Outcome bad_result(const BadMessage& error,
                                         const engine::CallRequest& request);

/// Reads the `jobs` of an `ask` into the outcome's spawns, or returns one that parks the step (W3).
[[nodiscard]] engine::Outcome jobs_of_checkpoint(std::string_view jobs,
                                                 const engine::CallRequest& request,
                                                 const engine::Limits& limits);

/// Reads the `pending` of a checkpoint likewise, into spawns and messages, and updates `seen`.
[[nodiscard]] engine::Outcome sends_of_checkpoint(std::string_view pending,
                                                  const engine::CallRequest& request,
                                                  const engine::Limits& limits,
                                                  engine::SendsSeen& seen);

[[nodiscard]] std::size_t checkpoint_bytes_max(const engine::Limits& limits);

/// Says why a checkpoint cannot be recorded, if so.
[[nodiscard]] std::optional<engine::Error> checkpoint_fault(std::string_view checkpoint,
                                                            const engine::Limits& limits);

/// The outcome of a call for which no worker had room after all (U3).
[[nodiscard]] engine::Outcome busy_outcome();

}  // namespace stepd::workers
