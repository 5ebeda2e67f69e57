#pragma once

#include <string_view>

#include "model/definition.hpp"
#include "model/flow.hpp"
#include "model/wait.hpp"

namespace stepd::engine {

/// Says whether the job is a function's operation of this built-in type. A job file may name such a
/// type too, but no catalogue has it, so that step gets no snapshot.
[[nodiscard]] inline bool is_operation_of(const JobDefinition& job, std::string_view type) {
  return job.steps.size() == 1 && job.steps.front().type == type && job.steps.front().snapshot;
}

[[nodiscard]] inline bool is_multi_wait(const JobDefinition& job) {
  return is_operation_of(job, multi_wait_type);
}

[[nodiscard]] inline bool calls_instance(const JobDefinition& job) {
  return is_operation_of(job, call_step_type);
}

/// Says whether the job stands for this workflow function, which may not be offered at present.
[[nodiscard]] inline bool runs_only_function(const JobDefinition& job, std::string_view function) {
  if (job.steps.size() != 1 || job.steps.front().type != function) return false;
  const auto& type = job.steps.front().snapshot;
  return !type || type->is_function;
}

}  // namespace stepd::engine
