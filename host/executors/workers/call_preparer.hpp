#pragma once

#include <exception>
#include <memory>
#include <optional>

#include "base/text/blotter.hpp"
#include "host/core/flow/functions/guarded_turn.hpp"
#include "host/core/values/job_values.hpp"
#include "host/executors/workers/surroundings.hpp"

namespace stepd::workers {

/// A call that can be sent. Its request has the secrets in `args`, and the `checkpoint` to go on
/// from or the `turn` of its function.
struct PreparedCall {
  std::shared_ptr<engine::CallRequest> request{};  // Tasks and unwritten log lines share it.
  text::Blotter secrets{};
  std::shared_ptr<flow::GuardedTurn> turn{};  // Tasks share it. It borrows the request.
  std::uint64_t secrets_digest = 0;           // See CallTicket.
  // This is the checkpoint of execute, in another phase. The request has only that of its own.
  std::string execute_checkpoint{};
  std::string memos{};  // These are the elements of a JSON list.
  // It is null without stand-ins. Tasks and the call's outcome share it.
  std::shared_ptr<values::CallValues> large_values{};
  plugin::ByteBudget::Lease memory{};
};

/// Says whether the call's message needs memory from `outgoing()` (Z6).
[[nodiscard]] inline bool is_large(const engine::CallRequest& request) {
  return values::filled_size(request) > engine::readable_bytes_max;
}

/// Says whether the call needs `fill_in`.
[[nodiscard]] inline bool has_gaps(const engine::CallRequest& request) {
  return !request.secrets.empty() || values::needs_filling(request);
}

[[nodiscard]] inline bool needs_preparing(const engine::CallRequest& request) {
  return request.has_blobs || request.is_function || has_gaps(request) || is_large(request);
}

/// Reads the call's checkpoints or turn, which may block. Returns an outcome if the call is not to
/// be made.
[[nodiscard]] std::optional<engine::Outcome> prepare(PreparedCall& call, const Surroundings& at,
                                                     const engine::Limits& limits);

/// Puts the parts of large values into a prepared call, and then its secrets (Z5). It may block and
/// returns an outcome as `prepare` does.
[[nodiscard]] std::optional<engine::Outcome> fill_in(PreparedCall& call, const Surroundings& at);

/// Returns the outcome of a call whose data cannot be read. Damage parks its step, and after any
/// other error it is repeated.
[[nodiscard]] engine::Outcome outcome_of_trouble(const std::exception& error, engine::Phase phase);

/// Prepares a function's turn without blocking. Returns false if that needs `prepare`.
[[nodiscard]] bool prepare_from_memory(PreparedCall& call, const Surroundings& at,
                                       const engine::Limits& limits);

}  // namespace stepd::workers
