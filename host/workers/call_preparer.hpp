#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "host/text/blotter.hpp"
#include "host/workers/surroundings.hpp"

namespace stepd::workers {

/// A call that can be sent. Its request has the secrets in `args`, and the `checkpoint` to go on
/// from.
struct PreparedCall {
  engine::BoxedCall request{};
  text::Blotter secrets{};
};

[[nodiscard]] inline bool needs_preparing(const engine::CallRequest& request) {
  return request.has_blobs || !request.secrets.empty();
}

/// Reads the secrets and checkpoints of calls on a few threads of its own, because that may block.
/// `put` is for any thread, and the rest for one at a time. The workers' slots bound its queue.
class CallPreparer {
 public:
  /// Gets each call, with an outcome if the call cannot be made.
  using OnPrepared = std::function<void(PreparedCall, std::optional<engine::Outcome>)>;
  CallPreparer(const Surroundings& surroundings, OnPrepared on_prepared)
      : at_(surroundings), on_prepared_(std::move(on_prepared)) {}

  /// Starts the threads that do not run yet. Throws std::system_error.
  void start();
  void put(engine::BoxedCall request);

 private:
  void run(const std::stop_token& stop);
  [[nodiscard]] std::optional<engine::Outcome> prepare(PreparedCall& call) const;

  const Surroundings& at_;
  const OnPrepared on_prepared_;
  std::mutex mutex_;  // It guards `queue_`.
  std::deque<engine::BoxedCall> queue_;
  std::condition_variable_any queued_;
  std::vector<std::jthread> threads_;
};

}  // namespace stepd::workers
