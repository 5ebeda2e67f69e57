#include <algorithm>
#include <string>

#include "host/core/engine/bodies.hpp"
#include "host/core/engine/early_timers.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/job_head.hpp"
#include "host/core/engine/job_traces.hpp"
#include "host/core/engine/source_calls.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/why.hpp"
#include "model/codec.hpp"
#include "model/tags.hpp"

/// Each touched job's draft becomes a record, and an idle job is set aside with it.
namespace stepd::engine {
namespace {

/// With the window half full, a job that would idle longer than this makes room for another.
constexpr Duration set_aside_when_crowded = std::chrono::milliseconds(50);

/// Says whether the job may be released although this step is in a call (U17, U26).
bool passes_with_call(const ActiveJob& active, StepIndex step, const CallTable& calls,
                      bool is_ending) {
  const JobState& job = active.state();
  const auto is_it = [&](const CallTable::Call& call) {
    return call.number == job.steps[step].last_call && call.track.detached();
  };
  return (active.worker_use.is_wanted || (is_ending && calls.last_lease_end(job.id))) &&
         std::ranges::any_of(calls.of(job.id), is_it);
}

bool begins_backoff(const Entry& entry) {
  const auto* moved = std::get_if<StepMoved>(&entry);
  return moved != nullptr && std::holds_alternative<Retrying>(moved->to);
}

/// The doctor reports the jobs that stepd runs for itself, and no bulk verb should hit them.
void tag_as_retried(Change& change, const ActiveJob& active) {
  if (active.state().definition->is_own) return;
  if (active.ancestors.empty()) {
    change.tags.emplace_back(retried_tag_text);
    return;
  }
  RaisedTags& raised = change.raised_tags.ensure();
  raised.job = active.ancestors.back().job;
  raised.tags.emplace_back(retried_tag_text);
  change.tags.push_back(tag_text(retried_below_tag, to_text(raised.job)));
}

void add_stop(ActiveJob& active, const Entry& entry) {
  const auto* moved = std::get_if<StepMoved>(&entry);
  const auto* stopping = moved ? std::get_if<Stopping>(&moved->to) : nullptr;
  if (stopping == nullptr || stopping->is_withheld) return;
  active.draft().effects.push_back(StopCall{{active.state().id, stopping->call}, stopping->cause});
}

void add_trouble(ActiveJob& active, const Entry& entry) {
  if (auto trouble = trouble_in(active.state(), entry)) {
    active.draft().effects.push_back(
        TellTrouble{std::make_unique<StepTrouble>(*std::move(trouble))});
  }
}

/// An event that another host receives would reach a wait in memory late. So beside other hosts,
/// the wait stays only until its own commit (I9).
void begin_lingering(ActiveJob& wait, const JobWindow& window, const HostContext& host) {
  constexpr Duration alone = std::chrono::milliseconds(50);
  if (!std::holds_alternative<Suspended>(wait.state().steps.front().condition)) return;
  wait.may_linger = false;
  if (!window.is_crowded())
    wait.lingers_until = host.now.steady + (host.settings.shares_work ? Duration(1) : alone);
}

/// A body counts only if it is a named sub-workflow. A successful undo ends `compensated`, which
/// would read as a failure of its workflow.
bool is_counted(const JobState& job) {
  const JobDefinition& definition = *job.definition;
  if (definition.is_own || (definition.enclosure && !definition.workflow)) return false;
  return job.settled != SettledState::compensated || !undone_job(definition);
}

/// Reports a job that settles with the record that was added last.
void report_settled(const JobState& job, CommitEffect::On on, TurnOutput& output) {
  if (!job.settled || !is_counted(job)) return;
  const std::optional<WorkflowLink>& workflow = job.definition->workflow;
  const std::size_t records =
      on == CommitEffect::On::submit ? output.submits.size() : output.changes.size();
  // A delayed job may be cancelled before its start time.
  const Duration took = std::max(job.last_at - job.begun_at, Duration::zero());
  output.effects.push_back(
      {on, records - 1, JobSettled{workflow ? workflow->name : std::string(), *job.settled, took}});
}

}  // namespace

/// A job that has spent its budget continues in the next turn, which follows at once (B8).
void Engine::State::renew_condition_budget(ActiveJob& active) {
  const bool was_spent = std::exchange(active.condition_budget, {}).left == 0;
  if (was_spent && !host.ending && has_conditions_left(active.state())) jobs.touch(active);
}

void Engine::State::record(ActiveJob& active) {
  active.touched = false;
  active.worker_use.keeps_place = false;
  if (!workers.is_unused() || detached_calls.has_leases() || window.has_jobs_outside())
    jobs.update_window(active);
  renew_condition_budget(active);
  const bool is_decided = active.state().definition->transaction && !is_prepared(active.state());
  if (is_decided) checks.forget(active.state().id);
  if (!active.permits.empty() && !active.leaving) admissions.return_permits(active);
  active.reset_timers(host.now, host.leaps, false);
  if (active.may_linger) begin_lingering(active, window, host);
  jobs.note_timer(active);
  const bool removed = active.draft().remove;
  JobHead head = head_of(active, calls.is_held(active.state().id), worker_steps, builds, host);
  const bool settled = active.state().settled.has_value();
  assert_that(!settled || !calls.has_alive(active.state().id), active.state().id,
              "a job does not settle while one of its calls runs");
  const bool rests = !settled && can_be_set_aside(active);
  const bool has_row = !active.draft().entries.empty();
  const bool says_more = (has_row && settled) || rests || needs_to_be_seen(active, head);
  // Without a row nothing would tell the store that what it follows was lost: it waits for that.
  active.says_more_later = says_more && !has_row && active.batches_open != 0;
  const bool write_head = says_more && !active.says_more_later;
  const bool release = rests && write_head;
  const bool goes_on_elsewhere = is_handed_over(active, host) && head.due == host.now.wall;
  // A delay must not outlast itself after a crash, even if the job was in memory then (T1).
  const bool is_delayed = write_head && start_of(active.state()) && head.due == active.due();
  if ((release || is_delayed) && head.due && !goes_on_elsewhere) head.wait = active.span();
  if (release && goes_on_elsewhere) {  // it keeps its place among the due jobs (Q8)
    head.due = std::min(host.now.wall, active.head_on_record.due.value_or(host.now.wall));
  }
  if (release && stalled.contains(active.stalled_target)) head.target = active.stalled_target;
  if (release && active.hand_over) head.target = active.hand_over->target;
  if (release && (active.worker_use.is_wanted || host.ending)) detached_calls.pass_on(active, head);
  record_doubts(active, admissions.semaphores());
  for (const Entry& entry : active.draft().entries) {
    add_stop(active, entry);
    add_trouble(active, entry);
    if (std::holds_alternative<Settled>(entry)) add_span_of_job(active, host);
  }
  const bool nothing = active.draft().empty() && !active.permits.has_changes() && !release &&
                       !removed && !write_head;
  if (nothing) {
    forget_if_settled(active);
    return;
  }
  if (release && !head.needs.empty()) worker_steps.note_backlogs(head);
  if (release && active.awaits_quota()) quotas.note_backlog(active.state().definition->tenant);
  if (release && head.target == 0) window.note_due(head.due, host.now);
  active.leaving = active.leaving || release || settled || removed;
  ++active.batches_open;
  jobs_in_batch.push_back(active.state().id);
  if (active.acceptance) {
    record_new(active, std::move(head), !active.leaving);
  } else {
    record_change(active, write_head ? std::optional(std::move(head)) : std::nullopt, release);
  }
}

void Engine::State::record_new(ActiveJob& active, JobHead head, bool claimed) {
  if (!active.acceptance) {
    return fail_assertion(active.state().id, "a new job has been accepted",
                          std::source_location::current());
  }
  Acceptance& acceptance = *active.acceptance;
  active.head_on_record = head;
  Draft draft = active.take_draft();
  const std::size_t item = output.submits.size();
  output.effects.push_back({CommitEffect::On::submit, item, answer_to(acceptance, item)});
  NewJob job = new_job(active.state().id, std::move(acceptance), encode(draft.entries),
                       std::move(head), host.now.wall);
  job.claimed = claimed;
  active.size.add_rows(active.state(), job.first_row.size());
  job.permits = active.permits.take_changes(host.now.wall, false);
  for (std::string& tag : failure_tags(*active.state().definition, draft.entries)) {
    job.tags.push_back(std::move(tag));
  }
  if (active.state().settled) job.failure = messages.failure_to_publish(active.state());
  output.submits.push_back(std::move(job));
  active.acceptance.reset();
  output.add_effects(CommitEffect::On::submit, item, std::move(draft.effects));
  if (active.state().settled) report_settled(active.state(), CommitEffect::On::submit, output);
}

void Engine::State::record_change(ActiveJob& active, std::optional<JobHead> head, bool release) {
  if (head) active.head_on_record = *head;
  if (head) active.owes_marks = false;
  const bool settled = active.state().settled.has_value();
  const bool goes_on = head && !settled;
  Rare<StateWrite> state = messages.commit_request(active);
  if (head && settled && active.state().definition->message) messages.end_for_message(active);
  const bool keeps_events = active.state().definition->dtm != DtmType::none;  // (Y4)
  std::vector<StepWait> waits = active.waits(
      goes_on,
      keeps_events ? TimePoint{} : host.leaps.ago(host.settings.events_kept, host.now.wall));
  Draft draft = active.take_draft();
  Change change{.job = active.state().id,
                .at = active.state().last_at,
                .head = std::move(head),
                .blobs = std::move(draft.blobs),
                .waits = std::move(waits),
                .taken = std::move(draft.taken),
                .children = std::move(draft.children),
                .cancelled_children = std::move(draft.cancelled_children),
                .for_parent = for_parent(active, goes_on, host.settings.limits),
                .hears_letters = is_instance(active.state()),
                .given_up = std::move(draft.given_up),
                .messages = std::move(draft.messages),
                .observed = std::move(draft.observed),
                .instance_end = std::move(draft.instance_end),
                .release = release,
                .remove = draft.remove,
                .permits = active.permits.take_changes(host.now.wall, goes_on),
                .replacement = std::move(draft.replacement),
                .discarded = std::move(draft.discarded),
                .returned = std::move(draft.returned),
                .state = std::move(state)};
  if (change.permits) change.permits->awaits_quota = active.awaits_quota();
  if (active.tallies || active.admitted_in != 0) state_assumptions(active, change);
  if (host.now.wall < change.at) change.clock = host.now.wall;
  if (!draft.entries.empty()) {
    change.row = active.state().rows;
    change.entries = encode(draft.entries);
    active.size.add_rows(active.state(), change.entries.size());
    change.tags = failure_tags(*active.state().definition, draft.entries,
                               draft.failed_types ? *draft.failed_types : FailedTypes{});
    if (change.permits) admissions.tag_for_breakers(change);
    change.raised_tags = raised_tags(active, draft);
    if (change.raised_tags && !active.state().notices.empty()) {
      change.tags.push_back(tag_text(notice_below_tag, to_text(change.raised_tags->job)));
    }
    if (std::ranges::any_of(draft.entries, begins_backoff)) tag_as_retried(change, active);
    change.dropped_rows = active.trim().take_droppable();
  }
  output.changes.push_back(std::move(change));
  output.add_effects(CommitEffect::On::change, output.changes.size() - 1, std::move(draft.effects));
  const auto settles = [](const Entry& entry) { return std::holds_alternative<Settled>(entry); };
  if (settled && std::ranges::any_of(draft.entries, settles)) {
    report_settled(active.state(), CommitEffect::On::change, output);
    if (const auto failure = messages.failure_to_publish(active.state())) {
      output.changes.back().messages.push_back(std::move(*failure));
    }
  }
}

bool Engine::State::can_be_set_aside(const ActiveJob& active) const {
  const JobState& job = active.state();
  if (active.has_queued() || !host.moves.empty() || calls.is_held(job.id)) return false;
  if (active.permits.awaits_answer() || owes_last_call(active)) return false;
  if (active.worker_use.is_in_backlog) {
    // A job that was loaded for a timer stays until that has fired, in the next turn.
    return active.look_at().value_or(SteadyPoint::max()) > host.now.steady;
  }
  if (!is_handed_over(active, host) && has_conditions_left(job)) return false;
  for (const StepIndex step : job.progress.active) {
    if (is_in_call(job.steps[step]) && !passes_with_call(active, step, calls, host.ending))
      return false;
    if (std::holds_alternative<Ready>(job.steps[step].condition) &&
        is_called_here(active, step, host) &&
        obstacle(job, step, *host.catalogue) == Obstacle::none && !active.permits.waits(step)) {
      return false;
    }
  }
  const bool is_awaited = !active.near_bodies.empty() || host.now.steady < active.lingers_until ||
                          active.tenant->keeps_call_for(job.id);
  if (is_awaited && !is_handed_over(active, host) && !host.ending) return false;
  const auto look_at = active.look_at();
  if (!look_at || is_handed_over(active, host)) return true;
  if (is_prepared(job) && job.rows == 1 && window.is_nearly_empty()) return false;
  const bool crowded = window.is_crowded();
  return *look_at - host.now.steady >
         (crowded ? set_aside_when_crowded : host.settings.set_aside_after);
}

void Engine::State::forget_if_settled(ActiveJob& active) {
  if (active.state().settled && active.batches_open == 0) {
    active.leaving = true;
    to_forget.push_back(active.state().id);
  }
}

}  // namespace stepd::engine
