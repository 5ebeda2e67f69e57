#pragma once

#include <functional>

#include "host/core/definition/reference_check.hpp"
#include "host/core/definition/validate.hpp"

namespace stepd::engine {

/// Where a job stands, if it is a body of another.
struct Nesting {
  const ReferenceCheck::Outer* outer = nullptr;  // of an inline body
  bool past_pivot = false;                       // it can only start after a pivot has succeeded
  bool is_in_cleanup = false;                    // It is inside a `compensate` or a `finally`.
};

struct FlowContext {
  const JobDefinition& job;
  StepIndex step = 0;
  bool past_pivot = false;  // as in Nesting, of this step
  bool is_in_cleanup = false;
  ReferenceCheck& references;
  std::function<Validated(JobDefinition, const Nesting&)> validate_body;
};

/// Checks the conditions, loops and bodies of a step with control flow (F3, F8), or else the
/// step's `compensate` (G1). Returns that flow with its bodies validated.
[[nodiscard]] SharedFlow check_flow(const FlowContext& context, Findings& findings);

}  // namespace stepd::engine
