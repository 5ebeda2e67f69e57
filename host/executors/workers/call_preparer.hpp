#pragma once

#include <memory>
#include <optional>

#include "base/text/blotter.hpp"
#include "host/core/flow/functions/guarded_turn.hpp"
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
};

[[nodiscard]] inline bool needs_preparing(const engine::CallRequest& request) {
  return request.has_blobs || !request.secrets.empty() || request.is_function;
}

/// Reads what the call needs, which may block. Returns an outcome if the call is not to be made.
[[nodiscard]] std::optional<engine::Outcome> prepare(PreparedCall& call, const Surroundings& at,
                                                     const engine::Limits& limits);

/// Prepares a function's turn without blocking. Returns false if that needs `prepare`.
[[nodiscard]] bool prepare_from_memory(PreparedCall& call, const Surroundings& at,
                                       const engine::Limits& limits);

}  // namespace stepd::workers
