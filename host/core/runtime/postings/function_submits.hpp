#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "host/core/call/call_question.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/runtime/host.hpp"

namespace stepd::runtime {

/// Submits the jobs that workflow functions ask for with `flow.submit` (H8). The operation is a
/// body of one step of the built-in type stepd.submit, whose arguments are the job as a client
/// would send it. The step submits with a key, so a repeated call finds the first job. The same
/// holds for `flow.send`, its type stepd.send and the id of its message (I8). Any thread may call
/// it.
class FunctionSubmits {
 public:
  /// Counts one more job of the tenant while the result is kept, or returns nothing if the tenant
  /// has `factor` times its quota of unsettled jobs (Q14). Throws StoreError.
  using Reservation = std::optional<std::shared_ptr<const void>>;
  using Reserve = std::function<Reservation(const std::string& tenant, std::size_t factor)>;

  /// The first three are borrowed. Only `run` needs `reserve`.
  FunctionSubmits(Host& host, const engine::Limits& limits, const engine::PolicyDefaults& defaults,
                  Reserve reserve = {})
      : host_(host), limits_(limits), defaults_(defaults), reserve_(std::move(reserve)) {}

  /// Checks the job during the function's turn, and returns the operation's body or the problem.
  /// Throws what the store's reader throws.
  [[nodiscard]] plugin::CheckedJob body_for(const engine::CallRequest& turn,
                                            std::string_view job) const;

  /// Runs a call of stepd.submit, stepd.send or stepd.call. It blocks until the job or event is on
  /// disk.
  [[nodiscard]] engine::Outcome run(const engine::CallRequest& call) const;

 private:
  struct Checked;
  [[nodiscard]] Checked check(const std::string& tenant, std::string_view job,
                              engine::Sender sender) const;
  [[nodiscard]] engine::Outcome submit(const engine::CallRequest& call) const;
  [[nodiscard]] engine::Outcome send(const engine::CallRequest& call) const;
  [[nodiscard]] engine::Outcome send_request(const engine::CallRequest& call,
                                             engine::Publish message) const;
  /// This is defined in instance_calls.cpp.
  [[nodiscard]] engine::Outcome call_instance(const engine::CallRequest& call) const;

  Host& host_;
  const engine::Limits& limits_;
  const engine::PolicyDefaults& defaults_;
  Reserve reserve_;
};

}  // namespace stepd::runtime
