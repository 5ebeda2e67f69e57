#pragma once

#include <string>
#include <vector>

#include "base/json/problem.hpp"
#include "host/core/definition/semaphore_definition.hpp"
#include "model/definition.hpp"

/// Warnings about definitions that are valid, but probably do not do what their author means.
namespace stepd::http {

/// Warns of defaults that violate the workflow's `args_schema`, and of arguments that the key of
/// its `queue` reads and the schema rules out. `queue` may be null.
[[nodiscard]] std::vector<text::Problem> warnings_of_schema(
    const engine::WorkflowLink& workflow, const engine::SemaphoreDefinition* queue);

/// Warns of numbers under `per_key` that the overall ones never let a key reach (J13).
[[nodiscard]] std::vector<text::Problem> warnings_of_numbers(
    const engine::SemaphoreDefinition& definition);

}  // namespace stepd::http
