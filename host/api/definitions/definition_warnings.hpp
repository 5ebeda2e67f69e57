#pragma once

#include <string>
#include <vector>

#include "host/definition/semaphore_definition.hpp"
#include "host/model/definition.hpp"
#include "host/text/problem.hpp"

/// Warnings about definitions that are valid, but probably do not do what their author means.
namespace stepd::http {

/// Warns of defaults that violate the workflow's `args_schema`, and of arguments that the key of
/// its `queue` reads and the schema rules out. `queue` may be null.
[[nodiscard]] std::vector<text::Problem> warnings_of_schema(
    const engine::WorkflowLink& workflow, const engine::SemaphoreDefinition* queue);

/// Warns of numbers under `per_key` that the overall ones never let a key reach (J13).
[[nodiscard]] std::vector<text::Problem> warnings_of_numbers(
    const engine::SemaphoreDefinition& definition);

struct NamedLimit {
  std::string name{};
  engine::SemaphoreDefinition definition{};  // Its policy says whether it is paused.
};

/// Explains that `winner` takes calls away from `loser` and limits them less (L1). The result is
/// empty if it does not.
[[nodiscard]] std::string hiding_of(const NamedLimit& winner, const NamedLimit& loser,
                                    const engine::Catalogue& catalogue);

}  // namespace stepd::http
