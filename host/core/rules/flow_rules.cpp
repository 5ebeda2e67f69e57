#include <algorithm>
#include <utility>

#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

bool always_passes_plain_pivot(const Branch& branch) {
  if (branch.for_each || !branch.handlers.empty() || !branch.body.job) return false;
  return std::ranges::any_of(branch.body.job->steps, [](const StepDefinition& step) {
    if (!step.condition.empty()) return false;
    if (step.pivot && step.snapshot && step.snapshot->kind == StepKind::plain) return true;
    return step.flow && always_passes_plain_pivot(step.flow->branches.front());
  });
}

}  // namespace

bool awaits_condition(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  return !job.definition->steps[step].condition.empty() && !state.choice && !job.backward &&
         std::holds_alternative<Ready>(state.condition);
}

bool has_conditions_left(const JobState& job) {
  const auto awaits = [&job](StepIndex step) { return awaits_condition(job, step); };
  return !job.gate && std::ranges::any_of(job.progress.active, awaits);
}

Entries evaluate_conditions(const JobState& job, TimePoint now, ConditionBudget& budget) {
  Entries entries;
  if (job.gate) return entries;
  for (const StepIndex step : job.progress.active) {
    if (budget.left == 0) break;
    if (!awaits_condition(job, step)) continue;
    auto [chosen, cost] = choose(conditions_of(job.definition->steps[step]), document_of(job, now));
    budget.left -= std::min(budget.left, cost);
    if (auto* error = std::get_if<Error>(&chosen)) {
      // Giving up moves the other steps too, so the entries so far are applied first.
      if (!entries.empty()) break;
      give_up(entries, job,
              {step, moved(job, step, Ready{}), AbandonReason::bad_arguments, std::move(*error)});
      break;
    }
    auto& choice = std::get<Choice>(chosen);
    const bool is_skipped = !choice.branch;
    entries.emplace_back(ConditionEvaluated{step, std::move(choice)});
    if (is_skipped) entries.emplace_back(moved(job, step, Skipped{}));
  }
  return entries;
}

bool is_caught_outside(const JobState& job, const StepMoved& step, const Error& error) {
  const std::optional<Enclosure>& enclosure = job.definition->enclosure;
  if (!enclosure || has_passed_own_pivot(job)) return false;
  const StepDefinition& definition = job.definition->steps[step.step];
  // The children of stepd.flow have decided this for their own steps.
  const bool is_possible = step.effect == Effect::possible && !definition.flow;
  if (is_possible && definition.pivot) return false;
  if (job.cancel_wanted) return true;
  if (!enclosure->past_pivot) return false;
  const bool stays_in_doubt = is_possible && known_snapshot(job, step.step).kind != StepKind::saga;
  return std::ranges::any_of(enclosure->catches, [&](const CatchFilter& filter) {
    return matches(filter, error.code) && (filter.in_doubt || !stays_in_doubt);
  });
}

bool body_may_pass_pivot(const JobState& job, const Surrender& surrender) {
  const StepDefinition& definition = job.definition->steps[surrender.step];
  if (!definition.flow || !definition.pivot || job.backward) return false;
  const bool has_body = job.steps[surrender.step].children.spawned_in_row != 0 &&
                        !definition.flow->branches[branch_of(job, surrender.step)].is_loop();
  return has_body && surrender.as.effect == Effect::possible &&
         surrender.reason != AbandonReason::failed;
}

bool body_is_irreversible(const JobState& job, StepIndex step) {
  const SharedFlow& flow = job.definition->steps[step].flow;
  return flow && job.steps[step].effect == Effect::done &&
         always_passes_plain_pivot(flow->branches[branch_of(job, step)]);
}

/// Past a pivot, a body rolls back only for an error that an enclosing step catches (F8).
bool may_time_out(const JobState& job) {
  const auto takes_it = [](const CatchFilter& filter) { return matches(filter, timed_out_code); };
  const std::optional<Enclosure>& enclosure = job.definition->enclosure;
  if (!enclosure || !enclosure->times_out || job.ending) return false;
  return !job.past_pivot ||
         (enclosure->past_pivot && std::ranges::any_of(enclosure->catches, takes_it));
}

Enclosure enclosure_for(const JobState& job, StepIndex step, Enclosure own) {
  const std::optional<Enclosure>& outer = job.definition->enclosure;
  // In an undo, a `compensate` sees the `job.id` that its step has seen (G1).
  own.outermost = outer ? outer->outermost : undone_job(*job.definition).value_or(job.id);
  own.past_pivot = job.past_pivot;
  own.message = outer ? outer->message : job.definition->message;
  if (const auto letter = letter_of(job, step); letter && own.message) {
    own.message->chain = letter->chain;
  }
  own.is_in_cleanup = cleans_up(*job.definition);
  own.precedes_finally = (outer && outer->precedes_finally) || has_deferred(job, step) ||
                         (finally_of(*job.definition) && !job.definition->steps[step].is_finally);
  if (own.is_cleanup && !own.turn) {
    own.past_pivot = true;
    own.catches.clear();
  } else if (outer && !has_passed_own_pivot(job)) {
    own.catches.insert(own.catches.end(), outer->catches.begin(), outer->catches.end());
  }
  return own;
}

const StepType& flow_type() {
  static const StepType type{.name = std::string(flow_step_type), .kind = StepKind::saga};
  return type;
}

}  // namespace stepd::engine
