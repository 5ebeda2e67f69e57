#include "host/features/dtm/dtm_wait.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "host/features/dtm/dtm_state.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/job_wait.hpp"

namespace stepd::http {
namespace {

/// A step that waits for an event has the decision on its way.
bool must_wait(const engine::StepCondition& condition) {
  const auto* suspended = std::get_if<engine::Suspended>(&condition);
  return (suspended != nullptr && !suspended->wait.takes_event) ||
         std::holds_alternative<engine::Retrying>(condition) ||
         std::holds_alternative<engine::Parked>(condition);
}

/// Of the first step that is to be tried again after an error or a refusal.
const engine::Error* error_in(const engine::JobState& job) {
  for (const engine::StepIndex index : job.progress.active) {
    const engine::StepState& step = job.steps[index];
    if (std::holds_alternative<engine::Retrying>(step.condition)) return &step.last_error;
  }
  return nullptr;
}

/// DTM makes all tries that `retry_limit` allows in one pass, so the client waits for the next one.
bool retries_soon(const engine::JobState& job) {
  if (job.backward || job.definition->dtm != engine::DtmType::saga) return false;
  if (dtm_field(job.definition->args.view(), "retry_limit").empty()) return false;
  return std::ranges::any_of(job.progress.active, [&job](engine::StepIndex step) {
    const auto* retrying = std::get_if<engine::Retrying>(&job.steps[step].condition);
    return retrying != nullptr && retrying->due.span < dtm_wait_max;
  });
}

}  // namespace

bool may_end_dtm_pass(const engine::Entry& entry) {
  const auto* moved = std::get_if<engine::StepMoved>(&entry);
  return (moved != nullptr && must_wait(moved->to)) ||
         std::holds_alternative<engine::Settled>(entry) ||
         std::holds_alternative<engine::Paused>(entry);
}

bool dtm_pass_is_over(const engine::JobState& job) {
  if (job.settled || job.paused) return true;
  if (retries_soon(job)) return false;
  bool waits = false;
  for (const engine::StepIndex step : job.progress.active) {
    waits = must_wait(job.steps[step].condition);
    if (!waits) break;
  }
  return waits;
}

DtmOutcome dtm_outcome_of_pass(std::optional<engine::JobState> job, const DtmPass& pass) {
  using Kind = DtmOutcome::Kind;
  if (!job) return {.kind = Kind::error, .message = "the transaction has finished and is removed"};
  const DtmState state = dtm_state_of(*std::move(job));
  if (state.status() == (pass.is_abort ? DtmStatus::failed : DtmStatus::succeed)) return {};
  if (!state.job.settled) {
    const engine::Error* error = state.trans_type == "saga" ? nullptr : error_in(state.job);
    const bool may_succeed = state.status() == DtmStatus::submitted;
    // Clients take the word anywhere in an answer for the result.
    const bool says_failure =
        error != nullptr &&
        (error->code == "refused" || error->message.find("FAILURE") != std::string::npos);
    if (error != nullptr && !says_failure) return {.kind = Kind::error, .message = error->message};
    if (error != nullptr && !may_succeed) return dtm_failure(error->message);
    if (may_succeed || state.is_two_phase() || !dtm_pass_is_over(state.job)) {
      return {.kind = Kind::ongoing, .message = "ONGOING"};
    }
  }
  const std::string reason = state.rollback_reason();
  return dtm_failure(reason.empty() ? "wait result not return success:" : reason);
}

Answer dtm_answer(const Scope& scope, const DtmOutcome& outcome,
                  std::function<Reply(const DtmOutcome&)> render) {
  if (!outcome.pass) return render(outcome);
  return after_job(scope,
                   {.job = outcome.pass->job,
                    .longest = dtm_wait_max,
                    .is_as_wanted = dtm_pass_is_over,
                    .is_news = may_end_dtm_pass},
                   [pass = *outcome.pass, render = std::move(render)](
                       const Scope&, std::optional<engine::JobState> job) -> Answer {
                     return render(dtm_outcome_of_pass(std::move(job), pass));
                   });
}

}  // namespace stepd::http
