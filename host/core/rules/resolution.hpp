#pragma once

#include <cstddef>
#include <variant>

#include "base/json/json_text.hpp"
#include "base/schema/step_schema.hpp"
#include "host/core/definition/document.hpp"
#include "model/catalogue.hpp"
#include "model/definition.hpp"
#include "model/outcome.hpp"

namespace stepd::engine {

struct JobState;

/// What the job's references and expressions read. It borrows the job. The variable `now` is
/// never before the job's last journal row, so by default it is the time of that row (G5).
[[nodiscard]] Document document_of(const JobState& job, TimePoint now = {});

/// The arguments a step's calls see: resolved, completed with the schema's defaults and checked
/// against it (an empty schema: anything fits).
[[nodiscard]] Resolution resolve_args(const JobState& job, StepIndex step,
                                      const text::StepSchema& args_schema,
                                      std::size_t bytes_max = Limits{}.args_bytes_max,
                                      TimePoint now = {});

/// Checks a step's resolved arguments against the schema, and completes them from it.
[[nodiscard]] Resolution fitted_args(text::JsonText args, const text::StepSchema& schema,
                                     const JobDefinition& job, StepIndex step);

/// Returns whether the job has a `finally` that does something after the outcome as it stands. An
/// `if` that reads `now` counts as true, because its result may still change (C8).
[[nodiscard]] bool has_effective_finally(const JobState& job);

/// The job's output (J9): its `output` expression, else the output of its only last step; no value
/// when there are several last steps, or the only one has none.
[[nodiscard]] Resolution job_output(const JobState& job,
                                    std::size_t bytes_max = Limits{}.output_bytes_max);

}  // namespace stepd::engine
