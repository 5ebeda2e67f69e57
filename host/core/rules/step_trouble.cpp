#include "host/core/rules/step_trouble.hpp"

#include <algorithm>

#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/names.hpp"
#include "model/notice.hpp"

namespace stepd::engine {
namespace {

/// The end of a call that failed by itself.
bool is_failure(OutcomeKind kind) {
  switch (kind) {
    case OutcomeKind::retry:
    case OutcomeKind::refused:
    case OutcomeKind::failed:
    case OutcomeKind::effect_unknown:
    case OutcomeKind::timed_out:
    case OutcomeKind::crashed:
    case OutcomeKind::lost:
    case OutcomeKind::bad_answer:
      return true;
    case OutcomeKind::succeeded:
    case OutcomeKind::suspended:
    case OutcomeKind::cancelled:
    case OutcomeKind::no_effect:
    case OutcomeKind::not_started:
    case OutcomeKind::interrupted:
      return false;
  }
  return false;
}

StepTrouble trouble_of(const JobState& job, StepIndex step, StepTrouble::Kind kind) {
  const StepDefinition& definition = job.definition->steps[step];
  return {.kind = kind,
          .job = job.id,
          .step = definition.id,
          .type = definition.type,
          .call = job.steps[step].last_call,
          .tenant = job.definition->tenant};
}

StepTrouble trouble_of(const JobState& job, const Notice& notice) {
  StepTrouble trouble = trouble_of(job, notice.step, StepTrouble::Kind::notice);
  trouble.reason = name_of(notice.code);
  trouble.error.message = message_of(notice);
  const StepState& step = job.steps[notice.step];
  trouble.job_name = job.definition->name;
  trouble.phase = step.phase;
  trouble.attempt = std::max(step.attempts + (is_in_call(step) ? 1U : 0U), 1U);
  return trouble;
}

}  // namespace

std::optional<StepTrouble> trouble_in(const JobState& job, const Entry& entry) {
  std::optional<StepTrouble> trouble;
  if (const auto* ended = std::get_if<CallEnded>(&entry); ended && is_failure(ended->outcome)) {
    // stepd.flow passes on a failure that has been reported where it happened, or that was meant.
    if (is_run_by_host(job, ended->step) && ended->outcome != OutcomeKind::retry) {
      return std::nullopt;
    }
    trouble = trouble_of(job, ended->step, StepTrouble::Kind::failed);
    trouble->call = ended->call;
    trouble->reason = name_of(ended->outcome);
    trouble->error = ended->error;
  } else if (const auto* moved = std::get_if<StepMoved>(&entry)) {
    const auto* parked = std::get_if<Parked>(&moved->to);
    if (!parked) return std::nullopt;
    trouble = trouble_of(job, moved->step, StepTrouble::Kind::attention);
    trouble->reason = name_of(parked->reason);
    trouble->error = parked->error;
  } else if (const auto* raised = std::get_if<AttentionRaised>(&entry)) {
    trouble = trouble_of(job, raised->step, StepTrouble::Kind::attention);
    const StepState& step = job.steps[raised->step];
    trouble->reason = step.is_silent ? "silent" : "still_failing";
    if (!step.is_silent) trouble->error = step.last_error;
  } else if (const auto* notice = std::get_if<Notice>(&entry)) {
    return trouble_of(job, *notice);
  } else if (std::holds_alternative<HiddenEffect>(entry) && job.hidden_effect) {
    trouble = trouble_of(job, job.hidden_effect->step, StepTrouble::Kind::attention);
    trouble->reason = hidden_effect_code;
    trouble->error = hidden_effect_error(job);
  } else if (std::holds_alternative<Settled>(entry) && failed_after_commit(job)) {
    trouble = StepTrouble{.kind = StepTrouble::Kind::attention,
                          .job = job.id,
                          .reason = "failed_after_commit",
                          .error = job.cause ? job.cause->error : Error{},
                          .tenant = job.definition->tenant};
  }
  return trouble;
}

}  // namespace stepd::engine
