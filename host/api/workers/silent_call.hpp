#pragma once

#include <optional>

#include "host/model/worker_pool.hpp"
#include "host/rules/why.hpp"
#include "host/workers/workers.hpp"

namespace stepd::http {

/// Says until when a job waits for a worker that is out of reach (U15), or for the request of a
/// host that has ended (N6). It serves one request.
class SilentCallReasons {
 public:
  /// `workers` is borrowed, and may be null.
  explicit SilentCallReasons(workers::Workers* workers) : workers_(workers) {}

  [[nodiscard]] engine::Reason completed(engine::Reason reason, const engine::JobState& job) {
    if (workers_ == nullptr || (reason.code != "running" && reason.code != "stopping"))
      return reason;
    const auto step = engine::find_step(*job.definition, reason.step);
    if (!step) return reason;
    const bool is_on_worker = engine::is_pool_build(job.steps[*step].module);
    if (!is_on_worker && job.steps[*step].worker.lease == engine::Duration{}) return reason;
    if (!calls_) calls_ = workers_->silent_calls();
    const auto found = calls_->find({job.id, job.steps[*step].last_call});
    if (found == calls_->end()) return reason;
    reason.message += is_on_worker ? "; its worker is out of reach, and may still be running it"
                                   : "; its host has ended, and its request may still be open";
    reason.message += ", so the call counts as lost only when its lease ends";
    reason.until = found->second;
    return reason;
  }

 private:
  workers::Workers* workers_;
  std::optional<workers::SilentCalls> calls_;
};

}  // namespace stepd::http
