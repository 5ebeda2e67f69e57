#pragma once

#include <set>
#include <string>
#include <string_view>
#include <tuple>

#include "host/core/rules/label_rules.hpp"

/// `runs_on: {one_of: PATTERN}` gives all steps of a block one of the matching labels (U23).
namespace stepd::engine {

/// Returns the pattern that the step or its job was written with, or an empty text.
[[nodiscard]] inline std::string_view label_pattern_of(const JobState& job, StepIndex step) {
  const text::JsonText& written = job.definition->steps[step].runs_on;
  return label_pattern_in(written.empty() ? job.definition->runs_on : written);
}

/// Says whether the step has a pattern, and must wait because no label has been chosen for it.
[[nodiscard]] bool lacks_label_choice(const JobState& job, StepIndex step,
                                      const Catalogue& catalogue);

/// Says whether the step has a pattern, and its block may still get another label.
[[nodiscard]] bool has_open_label_choice(const JobState& job, StepIndex step);

/// Records a label for a ready step with a pattern, unless it has the right one or none fits.
void choose_label(Entries& entries, const JobState& job, StepIndex step, const Rulebook& rules);

/// A step type, a label, a pool that has both, its state, and whether that has a healthy worker.
using OfferedLabel = std::tuple<std::string_view, std::string_view, ModuleHash, PoolState, bool>;

/// Returns all that the choice of labels depends on.
[[nodiscard]] std::set<OfferedLabel> offered_labels(const Catalogue& catalogue);

}  // namespace stepd::engine
