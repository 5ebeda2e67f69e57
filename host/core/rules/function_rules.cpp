#include "host/core/rules/function_rules.hpp"

#include <algorithm>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/notice.hpp"

namespace stepd::engine {
namespace {

std::string name_in_details(const Error& error, std::string_view field) {
  constexpr std::size_t name_bytes_max = 300;
  const std::string_view name = text::child(error.details.view(), field);
  return name.starts_with('"') && name.size() <= name_bytes_max ? text::unquoted(name) : "";
}

}  // namespace

void note_unfit_build(JobState& job, const CallEnded& entry) {
  StepState& step = job.steps[entry.step];
  if ((is_workflow_changed(entry.outcome, entry.error) && is_function(job, entry.step)) ||
      is_bad_input(entry.outcome, entry.error)) {
    step.changed_in.push_back(step.module);
  } else if (entry.outcome != OutcomeKind::not_started) {
    step.changed_in.clear();
    if (step.yielded_by) step.yielded_by = {};
  } else if (entry.error.code == patch_missed_code) {
    step.yielded_by.ensure().push_back(step.module);
  }
  if (entry.outcome != OutcomeKind::not_started) {
    step.unfit_since.reset();
    if (step.accepted_once) step.accepted_once = {};
  } else if ((is_pool_build(step.module) && entry.error.code == pool_unfit_code) ||
             entry.error.code == type_missing_code) {
    step.unfit_since = step.unfit_since.value_or(job.last_at);
  }
}

bool has_yielded(const StepState& step, ModuleHash build) {
  return step.yielded_by && std::ranges::count(*step.yielded_by, build) != 0;
}

bool may_linger(const StepState& step) {
  constexpr std::size_t turns_max = 12;  // A journal keeps more calls than these (D6).
  return is_pool_build(step.module) && (!step.yielded_by || step.yielded_by->size() < turns_max);
}

bool is_deployed(const StepType& build, const Catalogue& catalogue) {
  if (build.is_of_workers()) return build.pool == PoolState::serving;
  const auto is_loaded_elsewhere = [&build](const EarlierBuild& earlier) {
    return earlier.loaded_elsewhere && earlier.type.module == build.module;
  };
  return catalogue.find(build.name) == &build ||
         std::ranges::any_of(catalogue.earlier_builds(build.name), is_loaded_elsewhere);
}

std::optional<std::string> missing_type_of(const StepState& step) {
  if (!step.unfit_since || step.last_error.code != type_missing_code ||
      !std::holds_alternative<Retrying>(step.condition)) {
    return std::nullopt;
  }
  const std::string_view type = text::child(step.last_error.details.view(), "step_type");
  return type.starts_with('"') ? std::optional(text::unquoted(type)) : std::nullopt;
}

std::string change_in(const Error& error) { return name_in_details(error, "change"); }

std::string parked_change(const StepState& step) {
  const auto* parked = std::get_if<Parked>(&step.condition);
  if (parked == nullptr || parked->reason != ParkReason::workflow_changed) return {};
  return change_in(parked->error);
}

std::string mistyped_event(const StepState& step) {
  if (step.last_error.code != "bad_result") return {};
  const std::string wait = name_in_details(step.last_error, "event");
  return wait.empty() ? wait : "event " + wait;
}

text::JsonText accepted_changes(const JobState& job, StepIndex step) {
  const Rare<std::string>& once = job.steps[step].accepted_once;
  std::string list = once ? "[" + text::in_quotes(*once) : "";
  for (const Notice& notice : job.notices) {
    if (notice.code != NoticeCode::arguments_accepted || notice.step != step) continue;
    list.append(list.empty() ? "[" : ",") += text::in_quotes(notice.subject);
  }
  return list.empty() ? text::JsonText() : text::JsonText(list + ']');
}

bool is_between_turns(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  return is_function(job, step) && std::holds_alternative<Suspended>(state.condition) &&
         state.phase == Phase::execute && !state.has_returned && !state.abandoned &&
         !job.backward && !job.deadline_passed;
}

Error hidden_effect_error(const JobState& job) {
  return {.code = std::string(hidden_effect_code), .message = job.hidden_effect->fact};
}

void add_hidden_effect(std::vector<Reason>& reasons, const JobState& job) {
  if (!is_flagged_for_effect(job)) return;
  reasons.push_back({.step = job.definition->steps.at(job.hidden_effect->step).id,
                     .code = std::string(hidden_effect_code),
                     .message = job.hidden_effect->fact + "; check that effect, and then " +
                                (job.settled ? "delete the job" : "resolve this step") +
                                " to remove the flag"});
}

}  // namespace stepd::engine
