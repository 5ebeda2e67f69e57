#pragma once

#include <vector>

#include "base/json/problem.hpp"
#include "model/definition.hpp"
#include "model/large_value.hpp"

namespace stepd::engine {

/// Gives a validated job its arguments: checks them against the workflow's schema, fills in its
/// defaults and resolves the tags (V3, R1). With any problem the job must not be used.
[[nodiscard]] std::vector<text::Problem> bind_arguments(JobDefinition& job, text::JsonText args,
                                                        PartSource* parts = nullptr);

/// Checks the names of the job's tags; their values are checked by `bind_arguments`.
[[nodiscard]] std::vector<text::Problem> check_tag_names(const text::JsonText& tags);

}  // namespace stepd::engine
