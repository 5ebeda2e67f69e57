#pragma once

#include <string_view>

#include "host/definition/flow_check.hpp"
#include "host/definition/step_graph.hpp"

namespace stepd::engine {

/// A setting that is valid, but has no effect where it stands, gets this warning (J13).
inline constexpr std::string_view setting_ignored_code = "setting_ignored";

/// Warns of such settings in the steps of a valid job. Each body is checked as a job of its own,
/// and steps whose type is not loaded are passed over.
void warn_of_ignored_settings(const JobDefinition& job, const StepGraph& graph,
                              const Nesting& nesting, Findings& findings);

}  // namespace stepd::engine
