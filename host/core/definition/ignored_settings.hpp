#pragma once

#include <string_view>
#include <vector>

#include "host/core/definition/flow_check.hpp"
#include "host/core/definition/step_graph.hpp"

namespace stepd::engine {

/// A setting that is valid, but has no effect where it stands, has this code (J13).
inline constexpr std::string_view setting_ignored_code = "setting_ignored";

/// Warns of such settings in the steps of a valid job. Each body is checked as a job of its own,
/// and steps whose type is not loaded are passed over.
void warn_of_ignored_settings(const JobDefinition& job, const StepGraph& graph,
                              const Nesting& nesting, Findings& findings);

/// Makes the `timeout` of a wait and the `retry` of a command do what they say, by the arguments
/// that their step types read.
/// `type` is null while it is not loaded.
void obey_settings(StepDefinition& step, const StepType* type);

/// Removes and returns the warnings for which a new job or definition is refused: those about
/// something that it states and stepd would not do. A stored definition runs in spite of them.
[[nodiscard]] std::vector<text::Problem> take_unobeyed(std::vector<text::Problem>& warnings,
                                                       Stated stated);

/// Reads a job's valid JSON, which may be empty.
[[nodiscard]] Stated stated_in(std::string_view job);

}  // namespace stepd::engine
