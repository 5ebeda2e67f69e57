#include "host/core/rules/job_state.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "host/core/definition/step_graph.hpp"
#include "host/core/rules/abandoned_race.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/failed_login.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/sick_workers.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/built_in_operation.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/left_out.hpp"
#include "model/notice.hpp"

namespace stepd::engine {
namespace {

template <typename... Alternatives>
bool is_any_of(const StepCondition& condition) {
  return (std::holds_alternative<Alternatives>(condition) || ...);
}

bool is_active(const StepCondition& condition) {
  return is_any_of<Ready, Running, Stopping, Retrying, Suspended, Parked>(condition);
}

bool lets_successors_start(const StepState& step) {
  return is_any_of<Succeeded, Skipped>(step.condition);
}

bool is_at_end_of_execute(const StepCondition& condition) {
  return is_any_of<Succeeded, Skipped, Abandoned, Never>(condition);
}

/// The step's last call has missed a secret or a login, which asks for attention (X34, X91).
bool lacks_credential(const JobState& job, StepIndex step) {
  return job.steps[step].lacks_secret || is_failed_login(job, step, job.steps[step].last_error);
}

/// Changes the state entry by entry and keeps `progress` in step with it.
class Fold {
 public:
  explicit Fold(JobState& job) : job_(job), progress_(job.progress) {}

  void operator()(const Submitted&) const {
    job_.accepted_at = job_.last_at;
    job_.begun_at = job_.last_at;
    for (const StepIndex first : progress_.active) job_.steps[first].ready_since = job_.last_at;
  }

  void operator()(const SnapshotCompleted& entry) const {
    job_.late_snapshots[entry.step] = entry.snapshot;
    // A step that has gained a compensation is not back yet (C9).
    if (job_.backward && job_.definition->steps[entry.step].flow) begin_backward();
    progress_.without_snapshot.erase(entry.step);
  }

  void operator()(const ArgumentsResolved& entry) const {
    job_.steps[entry.step].args = entry.args;
  }

  void operator()(const LabelResolved& entry) const {
    job_.steps[entry.step].runs_on = entry.runs_on;
    job_.steps[entry.step].label_turn = entry.turn;
  }

  void operator()(const AvoidanceEnded& entry) const {
    Avoidance& avoids = job_.steps[entry.step].ran_on.ensure().avoids;
    avoids = avoids == Avoidance::failed ? Avoidance::resting : Avoidance::none;
  }

  void operator()(const CallStarted& entry) const {
    StepState& step = job_.steps[entry.step];
    if (step.module != entry.module) step.crashes_in_row = 0;
    enter(step, entry.phase);
    step.calls = entry.calls;
    step.module = entry.module;
    step.version = entry.version;
    if (entry.phase == Phase::execute) step.bound_to = entry.module;
    step.last_call = entry.call;
    step.request_timeout = entry.request_timeout;
    step.worker = entry.worker;
    if (step.raised || entry.raised) step.raised = entry.raised;
    step.children.news = false;
    if (step.has_unseen_event && !is_event_wait(job_.definition->steps[entry.step])) {
      step.has_unseen_event = false;
    }
    job_.calls = entry.call;
    move(entry.step, Running{entry.call});
  }

  void operator()(const CallEnded& entry) const {
    StepState& step = job_.steps[entry.step];
    const bool was_silent = std::exchange(step.is_silent, false);
    if (was_silent || lacks_credential(job_, entry.step) || step.unfit_since)
      step.attention = false;
    note_unfit_build(job_, entry);
    if (!entry.worker.empty()) note_worker(job_, entry);
    step.was_hung_up = step.request_timeout != Duration{} && is_hung_up_by_stop(step, entry);
    step.lacks_secret =
        entry.outcome == OutcomeKind::not_started && entry.error.code == secret_missing_code;
    if (entry.is_suspect || entry.outcome == OutcomeKind::suspended) {
      step.worker.is_suspect = entry.is_suspect;
    }
    // A function's suspension has an output once it has returned. That of a stopped call is void.
    if (entry.outcome == OutcomeKind::suspended && !entry.output.empty() &&
        is_any_of<Running>(step.condition) && is_function(job_, entry.step)) {
      step.has_returned = true;
    }
    if (entry.outcome == OutcomeKind::succeeded) {
      if (step.phase != Phase::compensate) step.output = entry.output;
      step.has_unseen_event = false;
      if (entry.error.code == output_left_out_code && job_.definition->steps[entry.step].flow) {
        step.is_output_left_out = true;
      }
      if (!is_recalled_race(step)) step.last_error = {};
    } else {
      step.last_error = entry.error;
      if (entry.outcome == OutcomeKind::timed_out && entry.error.code.empty()) {
        step.last_error.code = timed_out_code;
        step.last_error.message = "the call has exceeded its timeout or heartbeat timeout";
      }
    }
  }

  void operator()(const StepMoved& entry) const {
    StepState& step = job_.steps[entry.step];
    if (is_any_of<Pending, Never>(step.condition) && is_any_of<Ready>(entry.to) &&
        job_.definition->steps[entry.step].is_finally) {
      begin_finally();
    }
    enter(step, entry.phase);
    step.effect = entry.effect;
    step.attempts = entry.attempts;
    step.in_doubt = entry.in_doubt;
    step.resuming = entry.resuming;
    step.crashes_in_row = entry.crashes_in_row;
    step.lost_in_row = entry.lost_in_row;
    if (entry.unanswered) step.had_only_502 = had_only_502(step, *entry.unanswered, job_.last_at);
    step.unanswered = entry.unanswered;
    if (is_any_of<Abandoned>(step.condition) &&
        (is_any_of<Suspended>(entry.to) || recalls_race(entry))) {
      step.abandoned = std::get<Abandoned>(step.condition);
    } else if (step.abandoned && !is_active(entry.to) && !job_.definition->steps[entry.step].flow) {
      step.abandoned = {};
    }
    if (job_.backward && step.cleanup == CleanupStage::none && stays_for_cleanup(entry)) {
      step.cleanup = CleanupStage::check;
    }
    if (!entry.output.empty()) step.output = entry.output;
    // An instance waits again: it is done with the letter in its hand.
    if (is_any_of<Suspended>(entry.to)) step.letter.reset();
    if (is_any_of<Succeeded, Skipped, Abandoned, Compensated, Left>(entry.to)) {
      step.attention = false;
    }
    if (step.phase == Phase::execute && is_any_of<Suspended>(entry.to)) step.attention = false;
    if (lacks_credential(job_, entry.step) && !is_any_of<Ready>(entry.to)) {
      step.attention = is_any_of<Retrying>(entry.to);
    } else if (step.unfit_since && !is_any_of<Ready>(entry.to)) {
      step.attention = is_any_of<Retrying>(entry.to) &&
                       job_.last_at - *step.unfit_since >= unfit_attention_after;
    }
    if (is_any_of<Succeeded>(entry.to) && is_prepared(job_)) job_.begun_at = job_.last_at;
    if (job_.deadline_passed) step.overtime = overtime_after(job_, entry);
    move(entry.step, entry.to);
    if (is_any_of<Succeeded>(entry.to) && job_.definition->steps[entry.step].pivot) {
      job_.past_pivot = true;
      job_.cancel_wanted.reset();
    }
  }

  void operator()(const AttentionRaised& entry) const {
    StepState& step = job_.steps[entry.step];
    step.attention = true;
    step.is_silent = is_any_of<Running>(step.condition);
  }

  void operator()(const TurnedBack& entry) const {
    job_.backward = true;
    progress_.turned_in_row = job_.rows;
    job_.past_pivot = false;  // of an undo alone: what has succeeded is all there is
    job_.cause = entry.cause;
    job_.cancel_wanted.reset();
    if (entry.cause.kind == Cause::Kind::deadline) job_.deadline_passed = true;
    for (StepState& step : job_.steps) {
      if (is_any_of<Pending>(step.condition)) step.condition = Never{};
    }
    begin_backward();
  }

  void operator()(const CancelNoted& entry) const {
    if (!job_.cancel_wanted) job_.cancel_wanted = entry.cause;
    if (entry.cause.kind == Cause::Kind::deadline) job_.deadline_passed = true;
  }

  void operator()(const DeadlinePassed&) const { job_.deadline_passed = true; }
  void operator()(const Paused&) const { job_.paused = true; }
  void operator()(const Resumed&) const {
    job_.paused = false;
    job_.has_own_pause = false;
  }

  void operator()(const Notice& notice) const {
    if (notice.code == NoticeCode::arguments_accepted) job_.steps[notice.step].changed_in = {};
    job_.notices.push_back(notice);
  }

  void operator()(const Quarantined& entry) const {
    job_.quarantine = entry.assertion;
    job_.failure_ids.ensure().insert(entry.failure_id);
  }

  void operator()(const HiddenEffect& entry) const { job_.hidden_effect = entry; }
  void operator()(const HiddenEffectResolved&) const { job_.hidden_effect = {}; }

  void operator()(const AcceptedOnce& entry) const {
    job_.steps[entry.step].accepted_once = entry.subject;
  }

  void operator()(const CleanupBegun& entry) const {
    job_.steps[entry.step].cleanup = CleanupStage::turns;
  }
  void operator()(const CancelForced&) const { job_.is_forced = true; }

  void operator()(const OperatorActed& entry) const {
    if ((job_.definition->message || job_.definition->enclosure) && entry.verb == "retry")
      job_.chain_restarted = true;
    if (entry.verb == "retry") {
      for (const StepIndex step : progress_.active) job_.steps[step].changed_in.clear();
    }
    if (entry.verb == "submit" && !job_.submitted_at) job_.submitted_at = job_.last_at;
    if (entry.verb == "pause") job_.has_own_pause = true;
    job_.quarantine = {};
    if (entry.request_id.empty()) return;
    job_.request_ids.try_emplace(entry.request_id,
                                 AskedVerb{entry.verb, entry.step, entry.reason, entry.content});
  }

  void operator()(const Settled& entry) const {
    job_.settled = entry.state;
    if (!job_.ending) return;
    job_.backward = entry.state != SettledState::succeeded;
    job_.past_pivot = job_.ending->past_pivot;
  }

  void operator()(const PriorityChanged& entry) const { job_.priority = entry.priority; }

  void operator()(const BuildBound& entry) const { job_.steps[entry.step].bound_to = entry.module; }

  void operator()(const ChildrenSpawned& entry) const {
    ChildrenState& children = job_.steps[entry.step].children;
    children.spawned_in_row = job_.rows;
    if (!std::exchange(children.open, true)) ++progress_.broods_open;
    if (entry.next_number != 0) job_.deferred.ensure()[entry.step].next_number = entry.next_number;
  }

  void operator()(const StepDeferred& entry) const { apply_deferral(job_, entry); }
  void operator()(const DeferredStarted& entry) const { apply_deferral(job_, entry); }

  void operator()(const ChildrenSettled& entry) const {
    ChildrenState& children = job_.steps[entry.step].children;
    children.news = true;
    children.settled = entry.settled;
    children.unsuccessful = entry.unsuccessful;
    children.requests_due = requests_due_after(entry, job_.last_at);
    if (entry.settled != entry.spawned) return;
    if (!std::exchange(children.open, false)) return;
    --progress_.broods_open;
    if (job_.backward) look_back_from(entry.step);
  }

  void operator()(const LetterTaken& entry) const {
    StepState& step = job_.steps[entry.step];
    step.letter = entry.letter;
    job_.chain_restarted = false;
    step.has_begun = step.has_begun || entry.wait != 0;  // the first one comes before any call
  }

  void operator()(const LetterDropped& entry) const {
    job_.steps[entry.step].last_error = entry.error;
  }

  void operator()(const TimeoutsSet& entry) const {
    job_.steps[entry.step].timeouts = entry.timeouts;
  }

  void operator()(const ConditionEvaluated& entry) const {
    const std::size_t branches = conditions_of(job_.definition->steps[entry.step]).size();
    if (entry.choice.branch.value_or(0) >= branches) {
      throw UnreadableRecord("a journal entry names a branch that its step does not have");
    }
    job_.steps[entry.step].choice = entry.choice;
  }

  void operator()(const Admitted& entry) const {
    if (job_.gate != entry.gate) {
      throw UnreadableRecord("a journal entry names a gate that its job does not wait at");
    }
    if (const auto start = start_of(job_)) {
      job_.begun_at = std::clamp(start->at, job_.begun_at, job_.last_at);
    }
    job_.gate = next_gate(*job_.definition, entry.gate);
    job_.queue_key = entry.key;
    for (const StepIndex step : progress_.active) job_.steps[step].ready_since = job_.last_at;
  }

  /// A time in the past starts the job now, so its deadline counts from the move at the earliest.
  void operator()(const Rescheduled& entry) const {
    const Duration delay = entry.start.delay.value_or(Duration::zero());
    job_.moved_start = Due{entry.start.run_at.value_or(job_.last_at + delay), delay};
    job_.begun_at = job_.last_at;
  }

  void operator()(const WaitEnded& entry) const {
    StepState& step = job_.steps[entry.step];
    if (!is_active(step.condition) && entry.as.key == request_wait_key)
      return forget_requests(step);
    step.ended_waits.push_back(entry.as);
    // A DTM transaction reads its events in other phases and steps too (Y2).
    step.has_unseen_event = (step.has_unseen_event && is_multi_wait(*job_.definition)) ||
                            (entry.as.event && entry.as.phase == Phase::execute &&
                             job_.definition->dtm == DtmType::none);
    if (is_wait(job_.definition->steps[entry.step])) step.wait_ended_at = since_when_ready(step);
  }

 private:
  [[nodiscard]] bool stays_for_cleanup(const StepMoved& entry) const {
    return entry.phase == Phase::execute && is_any_of<Ready, Suspended>(entry.to) &&
           is_function(job_, entry.step) && !job_.steps[entry.step].abandoned;
  }

  [[nodiscard]] bool recalls_race(const StepMoved& entry) const {
    return entry.phase == Phase::compensate && job_.definition->steps[entry.step].flow &&
           known_snapshot(job_, entry.step).kind != StepKind::saga;
  }

  static void enter(StepState& step, Phase phase) {
    if (step.phase == phase) return;
    if (phase == Phase::compensate) step.worker.is_suspect = false;
    step.earlier[static_cast<std::size_t>(step.phase)] = {step.calls, step.attempts};
    step.phase = phase;
    step.calls = step.earlier[static_cast<std::size_t>(phase)].calls;
    step.attempts = step.earlier[static_cast<std::size_t>(phase)].attempts;
  }

  void move(StepIndex index, const StepCondition& to) const {
    StepState& step = job_.steps[index];
    const bool let_before = lets_successors_start(step);
    if (is_any_of<Ready>(to)) step.ready_since = since_when_ready(step);
    step.condition = to;
    if (is_active(to)) {
      progress_.active.insert(index);
    } else {
      progress_.active.erase(index);
      step.has_unseen_event = false;
    }
    if (job_.backward) {
      look_back_from(index);
    } else if (!let_before && lets_successors_start(step)) {
      --progress_.open;
      open_successors(index);
    }
  }

  void open_successors(StepIndex index) const {
    for (const StepIndex successor : successors_of(progress_, index)) {
      const bool is_waited_for = --progress_.predecessors_open[successor] != 0;
      if (is_waited_for) continue;
      StepState& step = job_.steps[successor];
      if (!is_any_of<Pending>(step.condition) || job_.definition->steps[successor].is_finally) {
        continue;
      }
      step.ready_since = job_.last_at;
      step.condition = Ready{};
      progress_.active.insert(successor);
    }
  }

  /// A wait may have been over before anybody saw to it.
  [[nodiscard]] TimePoint since_when_ready(const StepState& step) const {
    if (const auto* retrying = std::get_if<Retrying>(&step.condition)) {
      return std::min(job_.last_at, retrying->due.at);
    }
    const auto* suspended = std::get_if<Suspended>(&step.condition);
    const bool has_end = suspended && suspended->wait.due;
    return has_end ? std::min(job_.last_at, suspended->wait.due->at) : job_.last_at;
  }

  void begin_finally() const {
    job_.ending = {.state = end_state_of(job_), .past_pivot = job_.past_pivot};
    job_.backward = false;
    job_.past_pivot = true;
    job_.cancel_wanted.reset();
    progress_.open = 1;
  }

  void begin_backward() const {
    const std::size_t count = job_.steps.size();
    progress_.open = static_cast<std::uint32_t>(count);
    progress_.back.assign(count, false);
    progress_.to_undo = {};
    progress_.successors_open.resize(count);
    for (StepIndex index = 0; index < count; ++index) {
      progress_.successors_open[index] =
          static_cast<std::uint32_t>(successors_of(progress_, index).size());
    }
    for (StepIndex index = 0; index < count; ++index) look_back_from(index);
  }

  /// Marks the step as back if it is, and then every step before it that thereby is.
  void look_back_from(StepIndex first) const {
    std::vector<StepIndex> to_look_at{first};
    while (!to_look_at.empty()) {
      const StepIndex index = to_look_at.back();
      to_look_at.pop_back();
      if (progress_.back[index] || progress_.successors_open[index] != 0) continue;
      if (job_.steps[index].children.open) continue;  // they first (W3)
      if (!is_undone(index)) {
        note_to_undo(index);
        continue;
      }
      progress_.to_undo.erase(index);
      if (job_.deferred && has_deferred(job_, index)) continue;
      progress_.back[index] = true;
      --progress_.open;
      for (const StepIndex before : job_.definition->steps[index].after) {
        if (--progress_.successors_open[before] == 0) to_look_at.push_back(before);
      }
    }
  }

  [[nodiscard]] bool is_undone(StepIndex index) const {
    const StepCondition& condition = job_.steps[index].condition;
    if (is_any_of<Compensated, Left>(condition)) return true;
    return is_at_end_of_execute(condition) && !needs_compensation(job_, index);
  }

  void note_to_undo(StepIndex index) const {
    if (is_at_end_of_execute(job_.steps[index].condition)) {
      progress_.to_undo.insert(index);
    } else {
      progress_.to_undo.erase(index);
    }
  }

  JobState& job_;
  JobProgress& progress_;
};

/// A journal may come from a damaged file: what it names must be there.
void require_known_step(const Entry& entry, std::size_t steps) {
  const auto require = [steps](StepIndex step) {
    if (step < steps) return;
    throw UnreadableRecord("a journal entry names step " + std::to_string(step) + " of a job of " +
                           std::to_string(steps) + " steps");
  };
  std::visit(
      [&require](const auto& alternative) {
        if constexpr (requires { StepIndex{alternative.step}; }) require(alternative.step);
        if constexpr (requires { StepIndex{*alternative.step}; }) {
          if (alternative.step) require(*alternative.step);
        }
        if constexpr (requires { StepIndex{alternative.cause.step}; }) {
          require(alternative.cause.step);
        }
      },
      entry);
}

}  // namespace

std::span<const StepIndex> successors_of(const JobProgress& progress, StepIndex step) {
  const std::uint32_t first = progress.first_successor[step];
  return std::span(progress.successors).subspan(first, progress.first_successor[step + 1] - first);
}

void apply(JobState& job, const Entry& entry) { std::visit(Fold{job}, entry); }

void begin_row(JobState& job, std::uint64_t number, TimePoint at) {
  job.rows = number;
  job.last_at = at;
}

void apply(JobState& job, const JournalRow& row) {
  begin_row(job, row.number, row.at);
  for (const Entry& entry : row.entries) apply(job, entry);
}

JobState fold(const LoadedJob& loaded, const RowObserver& after_row) {
  if (auto damage = damage_of(loaded)) throw DamagedRecord(*std::move(damage));
  auto definition = std::make_shared<JobDefinition>(decode_definition(loaded.definition));
  if (!loaded.key.empty()) definition->key = loaded.key;  // a rerun has that of its origin
  if (definition->shares_values && !loaded.shared_values.empty()) {
    add_outer_values(*definition, loaded.shared_values.view());
  }
  JobState job = fresh(loaded.id, std::move(definition));
  for (const StoredRow& row : loaded.rows) {
    JournalRow decoded{row.number, row.at, decode_entries(row.entries)};
    for (const Entry& entry : decoded.entries) require_known_step(entry, job.steps.size());
    apply(job, decoded);
    if (after_row) after_row(job, decoded);
  }
  return job;
}

}  // namespace stepd::engine
