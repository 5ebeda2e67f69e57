#pragma once

#include "host/core/definition/validate.hpp"

namespace stepd::engine {

/// A queue's key reads a job's `args`. So a queued job that a client has made from one step or
/// function takes that step's literal arguments as its own (H8).
void add_queue_arguments(JobDefinition& job, const Catalogue& catalogue, const Limits& limits);

/// Validates a job that an application has sent. The clients write the job of a workflow function
/// as one step, because the function's name is unknown until a worker has offered it. Such a job
/// gets the `args` and `workflow` that it would have if it had been started by that name (H1).
[[nodiscard]] Validated validate_submitted(JobDefinition&& job, const Catalogue& catalogue,
                                           const PolicyDefaults& defaults, const Limits& limits,
                                           Sender sender = Sender::any);

}  // namespace stepd::engine
