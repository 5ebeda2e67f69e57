#include "host/core/rules/label_rules.hpp"

#include <utility>

#include "host/core/definition/runs_on.hpp"
#include "host/core/rules/label_choice.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"

namespace stepd::engine {
namespace {

bool is_ready_with_label(const JobState& job, StepIndex step) {
  return !label_of(job, step).empty() && std::holds_alternative<Ready>(job.steps[step].condition) &&
         !is_run_by_host(job, step);
}

}  // namespace

/// A rehearsal has no workers, and the outputs that it makes up are no labels.
void resolve_labels(Entries& entries, const JobState& job, const Rulebook& rules) {
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const text::JsonText& runs_on = runs_on_of(job, step);
    if (!is_label_template(runs_on) && state.label_turn == 0) continue;
    if (!std::holds_alternative<Ready>(state.condition) || awaits_condition(job, step)) continue;
    if (!label_pattern_of(job, step).empty()) {
      choose_label(entries, job, step, rules);
      // The next step of the block has to see this choice.
      if (!entries.empty()) return;
      continue;
    }
    if (!is_label_template(runs_on) || rules.simulates_waits) continue;
    Resolution label = resolve_runs_on(runs_on, document_of(job, rules.now));
    const auto* error = std::get_if<Error>(&label);
    if (error == nullptr) {
      entries.emplace_back(LabelResolved{step, std::get<text::JsonText>(std::move(label))});
    } else if (state.phase != Phase::execute) {
      entries.emplace_back(moved(job, step, Parked{ParkReason::compensation_ended, *error}));
    } else {
      return give_up(entries, job,
                     {step, moved(job, step, Ready{}), AbandonReason::bad_arguments, *error});
    }
  }
}

/// A type that nobody offers may be a host's, to which the label of a job does not apply.
bool lacks_labelled_worker(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  if (!is_ready_with_label(job, step)) return false;
  const StepDefinition& definition = job.definition->steps[step];
  const StepType* loaded = catalogue.find(definition.type);
  if (loaded == nullptr)
    return !definition.runs_on.empty() || is_pool_build(job.steps[step].bound_to);
  return loaded->is_of_workers() && !has_worker(catalogue, definition.type, label_of(job, step));
}

std::optional<TimePoint> label_overdue_at(const JobState& job, StepIndex step) {
  if (!is_ready_with_label(job, step)) return std::nullopt;
  if (!job.backward && !cleans_up(*job.definition)) return std::nullopt;
  return job.steps[step].ready_since + unfit_attention_after;
}

}  // namespace stepd::engine
