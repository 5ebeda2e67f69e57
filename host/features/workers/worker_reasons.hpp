#pragma once

#include <optional>
#include <string>
#include <vector>

#include "host/core/rules/why.hpp"
#include "host/executors/workers/workers.hpp"

namespace stepd::http {

/// Returns the name of the worker that has the step's call, if that is known. `workers` may be
/// null.
[[nodiscard]] std::string running_worker(const workers::Workers* workers,
                                         const engine::JobState& job, engine::StepIndex step);

/// Adds to the reasons of `why` what only the sessions show: which worker runs a call, which ones
/// are drained (U22), and until when a job waits for a worker that is out of reach (U15) or for the
/// request of a host that has ended (N6). It serves one request.
class WorkerReasons {
 public:
  /// `workers` is borrowed, and may be null.
  explicit WorkerReasons(workers::Workers* workers) : workers_(workers) {}

  [[nodiscard]] engine::Reason completed(engine::Reason reason, const engine::JobState& job);

 private:
  [[nodiscard]] engine::Reason of_call(engine::Reason reason, const engine::JobState& job,
                                       engine::StepIndex step);
  [[nodiscard]] engine::Reason of_wait(engine::Reason reason, const engine::JobState& job,
                                       engine::StepIndex step);

  workers::Workers* workers_;
  std::optional<workers::SilentCalls> calls_;
  std::optional<std::vector<workers::WorkerLine>> lines_;
};

}  // namespace stepd::http
