#pragma once

#include "host/core/engine/engine.hpp"
#include "host/core/rules/job_machine.hpp"

/// The answers to a verb whose job cannot be asked.
namespace stepd::engine {

[[nodiscard]] inline bool is_of_tenant(const VerbRequested& asked, const JobState& job) {
  return asked.tenant.empty() || asked.tenant == job.definition->tenant;
}

[[nodiscard]] inline Verdict not_found(JobId id) {
  return Refused{Refused::Why::not_found, "there is no job " + to_text(id), {{"list_jobs"}}};
}

[[nodiscard]] inline Verdict unreadable(JobId id) {
  return Refused{Refused::Why::unreadable,
                 "the record of job " + to_text(id) +
                     " cannot be read: it is damaged, or a newer stepd wrote it; start that "
                     "stepd again, or put back a backup"};
}

}  // namespace stepd::engine
