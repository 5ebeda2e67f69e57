#pragma once

#include <optional>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/admissions.hpp"
#include "host/core/engine/host_context.hpp"

namespace stepd::engine {

/// Makes the records of the jobs that steps start (W3).
class ChildJobs final {
 public:
  ChildJobs(const HostContext& host, JobIdSource& ids, Admissions& admissions)
      : host_(host), ids_(ids), admissions_(admissions) {}

  /// Completes the spawn's definition with what the child inherits from this step.
  [[nodiscard]] JobDefinition define(const JobState& job, StepIndex step, const Spawn& spawn) const;
  [[nodiscard]] NewJob child_of(const JobDefinition& definition, const Spawn& spawn);
  [[nodiscard]] NewJob undo_of(const JobState& job, StepIndex step, const Spawn& spawn);
  void start_outbox_job(SentMessage& row, const OutboxJob& job);

 private:
  const HostContext& host_;
  JobIdSource& ids_;
  Admissions& admissions_;
};

/// Returns what the job's change tells its parent. With `says_head`, the job goes on and its head
/// is written.
[[nodiscard]] std::optional<ForParent> for_parent(const ActiveJob& active, bool says_head,
                                                  const Limits& limits);

}  // namespace stepd::engine
