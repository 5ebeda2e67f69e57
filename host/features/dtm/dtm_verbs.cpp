#include "host/features/dtm/dtm_verbs.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <utility>
#include <variant>

#include "host/features/job_wait.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"

namespace stepd::http {
namespace {

using Kind = engine::Verb::Kind;

constexpr std::chrono::seconds call_ends_within{10};

std::optional<engine::Due> next_try_of(const DtmState& state, engine::StepIndex index) {
  const engine::StepState& step = state.job.steps[index];
  if (const auto* retrying = std::get_if<engine::Retrying>(&step.condition)) return retrying->due;
  const auto* suspended = std::get_if<engine::Suspended>(&step.condition);
  if (suspended == nullptr || !suspended->wait.due) return std::nullopt;
  if (state.trans_type == "workflow") return suspended->wait.due;
  // ONGOING waits for a duration, a delay until a time.
  const bool is_ongoing = suspended->wait.key.empty() && !engine::is_prepared(state.job) &&
                          suspended->wait.due->span != engine::Duration::zero();
  return is_ongoing ? suspended->wait.due : std::nullopt;
}

/// The job once its journal has more than `rows` rows.
std::optional<engine::JobState> after_row(const Scope& scope, engine::JobId id,
                                          std::uint64_t rows) {
  auto job = wait_for_job(scope.host, id, call_ends_within,
                          [rows](const engine::JobState& now) { return now.rows > rows; });
  if (job && job->rows <= rows) {
    refuse_for_now(scope.host, "a call of the transaction is under way: send the request again");
  }
  return job;
}

}  // namespace

bool act_on_dtm_job(const Scope& scope, engine::JobId job, engine::Verb verb) {
  using Why = engine::Refused::Why;
  constexpr std::array passing{Why::not_stored, Why::ending, Why::unsure, Why::held_elsewhere};
  verb.request_id = fresh_id();
  verb.actor = scope.caller.actor;
  const engine::Verdict verdict = scope.host.act(job, verb);
  const auto* refused = std::get_if<engine::Refused>(&verdict);
  if (refused != nullptr && std::ranges::count(passing, refused->why) > 0) {
    refuse_for_now(scope.host, "the request is not on disk: send it again");
  }
  if (refused == nullptr) return true;
  const auto now = after_row(scope, job, 0);
  if (now && now->quarantine) {
    refuse_for_now(scope.host, "the transaction is quarantined: send the request again later");
  }
  return false;
}

bool discard_dtm_job(const Scope& scope, engine::JobId job) {
  const engine::Verb verb{.kind = Kind::resolve,
                          .step = std::string(engine::transaction_step),
                          .reason = "aborted by the client",
                          .truth = engine::Verb::Truth::none};
  auto now = after_row(scope, job, 0);
  while (now && engine::is_prepared(*now)) {
    if (act_on_dtm_job(scope, job, verb)) return true;
    now = after_row(scope, job, now->rows);
  }
  return now && now->settled == engine::SettledState::discarded;
}

std::optional<engine::Due> next_dtm_try(const DtmState& state) {
  std::optional<engine::Due> first;
  for (const engine::StepIndex step : state.job.progress.active) {
    const auto due = next_try_of(state, step);
    if (due && (!first || due->at < first->at)) first = due;
  }
  return first;
}

void hurry_dtm_job(const Scope& scope, const DtmState& state) {
  for (const engine::StepIndex step : state.job.progress.active) {
    if (!next_try_of(state, step)) continue;
    act_on_dtm_job(scope, state.job.id,
                   {.kind = Kind::retry,
                    .step = state.job.definition->steps[step].id,
                    .reason = "made due by a DTM request",
                    .keeps_attempts = true});
  }
}

/// The pause lets no call start while the job rolls back, and each compensation is skipped.
bool force_stop_dtm_job(const Scope& scope, engine::JobId job) {
  if (discard_dtm_job(scope, job)) return true;
  const std::string reason = "stopped by forceStop";
  if (!act_on_dtm_job(scope, job, {.kind = Kind::pause, .reason = reason})) return false;
  auto now = after_row(scope, job, 0);
  while (now && !now->settled) {
    for (const engine::StepIndex index : now->progress.active) {
      const engine::StepState& step = now->steps[index];
      if (std::holds_alternative<engine::Stopping>(step.condition)) continue;
      const bool skips = now->backward && !engine::is_in_call(step);
      act_on_dtm_job(scope, job,
                     {.kind = skips ? Kind::skip : Kind::abandon,
                      .step = now->definition->steps[index].id,
                      .reason = reason,
                      .force_stops = true});
    }
    now = after_row(scope, job, now->rows);
  }
  return now && dtm_state_of(*std::move(now)).status() == DtmStatus::failed;
}

}  // namespace stepd::http
