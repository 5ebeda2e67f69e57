#include <algorithm>
#include <set>
#include <string>

#include "host/core/engine/call_lease.hpp"
#include "host/core/engine/early_timers.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/label_choice.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/why.hpp"
#include "model/codec.hpp"
#include "model/shared_catalogue.hpp"
#include "model/tags.hpp"

namespace stepd::engine {
namespace {

/// With the window half full, a job that would idle longer than this makes room for another.
constexpr Duration set_aside_when_crowded = std::chrono::milliseconds(50);

bool starts_quick_call(const EffectAction& effect) {
  const auto* start = std::get_if<StartCall>(&effect);
  return start != nullptr && start->request->quick;
}

void complete_turn(CallRequest& turn, const JobState& job, const Catalogue& catalogue,
                   bool expects_pools) {
  turn.accepted = accepted_changes(job, turn.step_index);
  turn.may_yield = may_yield(job, turn.step_index, catalogue);
  turn.may_linger = expects_pools && may_linger(job.steps[turn.step_index]);
}

// A busy engine starts no turn early (H16). That would save no commit, and in a backlog it makes
// more functions leave memory and be loaded again.
constexpr std::size_t early_turn_jobs_max = 4;

/// The engine has given such a turn its results, and its job's earlier records are on disk (H16).
/// No other step may be active on disk or in memory. It could get the turn's number if the commit
/// fails, and after a crash the next host would adopt the turn's answer as its result (U12).
bool may_start_early(const ActiveJob& active, const CallRequest& call, const CallTable& calls) {
  return call.is_function && call.on_worker && call.flow_records && active.batches_open == 0 &&
         active.state().progress.active.size() == 1 && calls.of(call.id.job).empty();
}

WorkerCall worker_call(const JobState& job, const CallStarted& started, const StepType& pool,
                       const PoolSlots& offered, const EngineSettings& settings) {
  return {.lease = offered.has_call_leases ? call_lease(job, started, pool, settings)
                                           : settings.worker_lease,
          .session_token = offered.roster.value_or(settings.session_token)};
}

/// A host that has a store to itself has no lease that a call could outlast (N4).
WorkerCall host_call(const JobState& job, const CallStarted& call, const Catalogue& catalogue,
                     const EngineSettings& settings) {
  if (!settings.host_number) return {};
  const Duration extension =
      lease_extension(job, call, *build_for(job, call.step, catalogue), settings);
  return {.lease = extension, .session_token = extension == Duration{} ? 0 : settings.place_token};
}

TimePoint call_deadline(const JobState& job, TimePoint end, TimePoint now) {
  return is_in_overtime(job) ? std::min(end, now) : end;
}

/// A worker is told of the step's own `compensate`, which must not overtake the step's requests.
void complete_for_worker(CallRequest& call, const JobState& job, const EngineSettings& settings) {
  const WorkerCall& recorded = job.steps[call.step_index].worker;
  call.session_token = recorded.session_token;
  if (recorded.lease > settings.worker_lease) call.worker_lease = recorded.lease;
  call.has_compensation = static_cast<bool>(job.definition->steps[call.step_index].compensation);
  const auto& enclosure = job.definition->enclosure;
  call.precedes_cleanup = finally_of(*job.definition) || (enclosure && enclosure->precedes_finally);
  call.is_last_attempt = call.attempts_max != 0 && call.attempt >= call.attempts_max &&
                         !is_retried_past_limit(job, call.step_index);
}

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

}  // namespace

bool Engine::State::heed_clock() {
  const Duration leap = leaps.look(now);
  if (leap == Duration::zero()) return false;
  requests.push_back(MoveWaits{leap});
  moves.push_back(leap);
  window.note_clock_leap(leap);
  if (leap < Duration::zero() && (admit_at || !semaphores.empty())) doubts_admission_times = true;
  return true;
}

void Engine::State::fire_timers(bool clock_leapt) {
  std::vector<JobId> due = timers.until(now.steady);
  if (clock_leapt) {
    due.clear();
    for (const auto& [id, active] : jobs) due.push_back({id});
  }
  for (const JobId id : due) {
    ActiveJob* active = find(id);
    if (!active) continue;
    if (active->leaving) {
      note_timer(*active);  // Otherwise the timer would stay due until the job's commit.
      continue;
    }
    const TimePassed passed = active->over(now);
    const bool is_to_check = is_prepared(active->state()) && !passed.steps.empty();
    const auto& transaction = active->state().definition->transaction;
    const auto wait =
        is_to_check ? checks.wait_of(id, transaction->database, now.steady) : std::nullopt;
    if (wait) {
      postpone_check(*active, *wait);
    } else if (!passed.start || !withdraw_firing(*active)) {
      take(*active, passed);
    }
    active->reset_timers(now, leaps, clock_leapt);
    touch(*active);
  }
  window.fire_timer(now);
}

void Engine::State::postpone_check(ActiveJob& active, Duration wait) {
  const JobState& job = active.state();
  const StepIndex step = *transaction_of(*job.definition);
  const auto* asked = std::get_if<Retrying>(&job.steps[step].condition);
  if (wait == Duration::zero()) {
    constexpr Duration least = std::chrono::seconds(5);
    constexpr Duration most = std::chrono::minutes(5);
    const Duration before = asked ? asked->due.span : job.definition->transaction->check_after;
    wait = std::clamp(before * 2, least, most);
  }
  const Due due{now.wall + wait, wait};
  const StepCondition until = asked ? StepCondition(Retrying{due}) : Suspended{{.due = due}};
  active.write({moved(job, step, until)}, now.wall);
}

/// A job that has spent its budget continues in the next turn, which follows at once (B8).
void Engine::State::renew_condition_budget(ActiveJob& active) {
  const bool was_spent = std::exchange(active.condition_budget, {}).left == 0;
  if (was_spent && !ending && has_conditions_left(active.state())) touch(active);
}

void Engine::State::follow_up(ActiveJob& active) {
  leave_worker_lines(active);
  if (active.leaving || held.contains(active.state().id)) return;
  write_what_follows(active);
  const auto fire = [&](const std::optional<TimePassed>& passed) {
    if (!passed) return;
    take(active, *passed);
    write_what_follows(active);
  };
  const JobDefinition& definition = *active.state().definition;
  if (definition.deadline) fire(missed_deadline(active, now, leaps));
  if (definition.admission) fire(needless_request_waits(active.state(), semaphores));
  if (!active.permits.empty()) {
    return_permits(active);
    if (active.permits.is_granted(order_slot)) active.permits.use(order_slot);
  }
  if (active.state().gate) pass_gates(active);
  if (definition.admission) vacate_or_return(active);
  if (!foreign_targets.empty() || active.hand_over) plan_hand_over(active);
  if (active.worker_use.reserved_until != SteadyPoint{} && !calls.has_detached(active.state().id))
    end_reservation(active);
  if (ending && calls.last_lease_end(active.state().id) && !std::exchange(active.is_surplus, true))
    withdraw_steps(active);
  if ((is_source(active.state()) && call_source(active)) || ending || draining) return;
  if (calls.has_unrecorded(active.state().id) || active.permits.is_vacant()) return;
  if (semaphores.has_damaged_limit()) park_at_damaged_limits(active);
  if (active.is_over_quota && join_quota_backlog(active)) return;
  if (!stalled.empty()) pass_over_if_stalled(active);
  boost::container::small_vector<StepIndex, 4> for_workers;
  for (const StepIndex step : active.state().progress.active) {
    const StepState& state = active.state().steps[step];
    if (!std::holds_alternative<Ready>(state.condition) || active.is_queued(step)) continue;
    if (awaits_condition(active.state(), step)) continue;
    const Obstacle found = obstacle(active.state(), step, *catalogue);
    if (found == Obstacle::elsewhere && !active.hand_over) plan_hand_over(active);
    if (found != Obstacle::none || !is_called_here(active, step)) continue;
    if (is_for_workers(active.state(), step)) {
      if (!active.permits.waits(step)) for_workers.push_back(step);
      continue;
    }
    if (!active.defers_permit(step) && !may_call(active, step)) continue;
    active.queue(step);
    const bool quick = !active.size.is_large() && !is_source(active.state()) &&
                       lanes.is_quick(called_type(active.state(), step));
    Duration waits_since = now.steady.time_since_epoch();
    if (active.tenant->quota.calls_max != 0 && active.permits.is_granted(step)) {
      // It has had its turn under the quota, and would lose the permit to later steps (Q12).
      waits_since -= std::max(now.wall - state.ready_since, Duration::zero()) + Duration(1);
    }
    lanes.wait(active.tenant->lane_share(active.state().definition->is_own), quick,
               {active.state().id, step},
               {.first = state.phase == Phase::compensate,
                .since = TimePoint(waits_since),
                .priority = priority_of(active.state()),
                .plugin = quick ? nullptr : lane_plugin(called_type(active.state(), step))});
  }
  if (!for_workers.empty()) wait_for_workers(active, {for_workers.data(), for_workers.size()});
}

void Engine::State::start_calls() {
  if (ending) return;
  if (tenants.quotas()) return_permits_at_quota();
  // A step whose arguments fail rolls its job back, which may make a step of the other kind ready.
  start_plugin_calls();
  while (workers.has_waiting() && start_worker_calls()) start_plugin_calls();
  if (tenants.quotas()) return_permits_at_quota();
}

void Engine::State::start_plugin_calls() {
  while (const auto next = lanes.next()) {
    ActiveJob* active = find(next->job);
    if (!active || !active->is_queued(next->step)) continue;
    active->unqueue(next->step);
    touch(*active);
    const StepState& step = active->state().steps[next->step];
    if (!std::holds_alternative<Ready>(step.condition) ||
        obstacle(active->state(), next->step, *catalogue) != Obstacle::none ||
        !may_call(*active, next->step)) {
      continue;
    }
    // While the step waited, workers may have replaced its plugin, or its type become slow.
    if (is_for_workers(active->state(), next->step) ||
        (lanes.is_full() && lacks_spare_slot(called_type(active->state(), next->step)))) {
      follow_up(*active);
    } else {
      start_call(*active, next->step);
    }
  }
}

void Engine::State::start_call(ActiveJob& active, StepIndex step, const StepType* pool,
                               const WorkerSlots::Slot& slot, const Rare<BarredWorkers>& barred) {
  const JobState& job = active.state();
  auto records = active.tallies ? tallied_records(active, step) : nullptr;
  const ModuleHash last_build = job.steps[step].module;
  Entries entries = start(job, step, rulebook(), pool);
  if (auto* call = std::get_if<CallStarted>(&entries.back())) {
    call->worker = pool != nullptr
                       ? worker_call(job, *call, *pool, workers.offered(slot.pool), settings)
                       : host_call(job, *call, *catalogue, settings);
    call->worker.is_suspect = slot.is_suspect;
  }
  active.write(std::move(entries), now.wall);
  if (active.hand_over) active.hand_over->last_calls.erase(step);
  if (!std::holds_alternative<Running>(job.steps[step].condition)) return follow_up(active);
  const auto is_beside = [step](const CallTable::Call& call) {
    return call.track.step == step && !call.track.is_over();
  };
  assert_that(std::ranges::none_of(calls.of(job.id), is_beside), job.id,
              "a step is not called while one of its calls runs");
  const bool has_permit = active.permits.find(step) != nullptr;
  if (has_permit) active.permits.use(step);
  auto request = std::make_unique<CallRequest>(request_of(job, step, fencing_token));
  request->flow_records = std::move(records);
  complete_request(active, *request);
  const JobDefinition& definition = *job.definition;
  bool adds_slot = false;
  CallLanes::Plugin* plugin = nullptr;
  if (pool != nullptr) {
    complete_for_worker(*request, active.state(), settings);
    workers.take(slot, *request);
    if (barred) request->barred = barred;
  } else {
    adds_slot = is_source(job) && complete_source_call(active, *request, last_build);
    plugin = take_lane_slot(active, *request);
  }
  if (tenants.quotas()) update_at_quota(*active.tenant);
  if (lanes.taken() > settings.calls_max + lanes.slots_added()) checks.give_way(now.steady);
  std::string database;
  if (definition.transaction && transaction_of(definition) == step) {
    database = definition.transaction->database;
    checks.begun(database);
  }
  const bool is_busy = workers.has_waiting() || (slot.type != nullptr && slot.type->is_behind) ||
                       touched.size() > early_turn_jobs_max;
  const bool is_early = !has_permit && !is_busy && may_start_early(active, *request, calls);
  calls.add(request->id, {.step = step,
                          .phase = request->phase,
                          .quick = request->quick,
                          .started_in = batch,
                          .tenant = active.tenant,
                          .asks = std::move(database),
                          .worker_slot = slot,
                          .is_own = definition.is_own,
                          .adds_slot = adds_slot,
                          .lease = job.steps[step].worker.lease,
                          .plugin = plugin,
                          .start = is_early ? CallStart::early : CallStart::after_commit});
  if (is_early) return effects.push_back({.action = StartCall{std::move(request)}});
  active.draft().effects.push_back(StartCall{std::move(request)});
}

void Engine::State::complete_request(ActiveJob& active, CallRequest& request) {
  const JobState& job = active.state();
  if (request.deadline) request.deadline = call_deadline(job, end_of_deadline(job), now.wall);
  request.depth = static_cast<std::uint32_t>(active.ancestors.size());
  if (request.is_function)
    complete_turn(request, job, *catalogue, now.steady < pools_expected_until);
  name_call(request, *job.definition);
  request.checkpoint = std::exchange(active.state_on_record, {});
  if (const auto trace = trace_of(job)) request.trace = trace->call(request.id.number);
  // The wall clock may have been set back since.
  request.ready_since =
      now.steady - std::max(now.wall - job.steps[request.step_index].ready_since, Duration{});
}

CallLanes::Plugin* Engine::State::take_lane_slot(ActiveJob& active, CallRequest& request) {
  const JobState& job = active.state();
  request.lease_extension = job.steps[request.step_index].worker.lease;
  // Quick calls are sent ahead as they are, before anybody could put a secret in.
  request.quick = request.secrets.empty() && !active.size.is_large() && !is_source(job) &&
                  lanes.is_quick(request.type);
  CallLanes::Plugin* plugin = request.quick || is_source(job) ? nullptr : lane_plugin(request.type);
  lanes.take(active.tenant->lane_share(job.definition->is_own), request.quick, plugin);
  return plugin;
}

/// The types that no loaded plugin offers, such as stepd.flow, count as one plugin.
CallLanes::Plugin* Engine::State::lane_plugin(std::string_view type) {
  const StepType* loaded = catalogue->find(type);
  return lanes.plugin(loaded == nullptr ? std::string_view() : plugin_id_of(*loaded));
}

bool Engine::State::lacks_spare_slot(std::string_view type) {
  return !lanes.is_quick(type) && lane_plugin(type)->taken >= spare_slots_of_plugin;
}

/// Such a job need not queue behind the backlog of the plugins that hold the slots (Q8).
bool Engine::State::fits_spare_slots(const JobDefinition& job) {
  if (!lanes.uses_spare_slots() || draining || job.admission) return false;
  if (window.places() >= 2 * settings.window) return false;
  return std::ranges::all_of(job.steps, [this](const StepDefinition& step) {
    const StepType* loaded = catalogue->find(step.type);
    if (loaded == nullptr || loaded->is_of_workers() || loaded->elsewhere || step.flow)
      return false;
    const CallLanes::Plugin& plugin = *lanes.plugin(plugin_id_of(*loaded));
    return plugin.taken < spare_slots_of_plugin && plugin.waiting < settings.calls_max;
  });
}

void Engine::State::record(ActiveJob& active) {
  active.touched = false;
  active.worker_use.keeps_place = false;
  if (!workers.is_unused() || !inherited_calls.empty() || window.has_jobs_outside())
    update_window(active);
  renew_condition_budget(active);
  const bool is_decided = active.state().definition->transaction && !is_prepared(active.state());
  if (is_decided) checks.forget(active.state().id);
  if (!active.permits.empty() && !active.leaving) return_permits(active);
  active.reset_timers(now, leaps, false);
  if (active.may_linger) begin_lingering(active);
  note_timer(active);
  const bool removed = active.draft().remove;
  JobHead head = head_of(active);
  const bool settled = active.state().settled.has_value();
  assert_that(!settled || !has_call_alive(active.state().id), active.state().id,
              "a job does not settle while one of its calls runs");
  const bool rests = !settled && can_be_set_aside(active);
  const bool has_row = !active.draft().entries.empty();
  const bool says_more = (has_row && settled) || rests || needs_to_be_seen(active, head);
  // Without a row nothing would tell the store that what it follows was lost: it waits for that.
  active.says_more_later = says_more && !has_row && active.batches_open != 0;
  const bool write_head = says_more && !active.says_more_later;
  const bool release = rests && write_head;
  const bool goes_on_elsewhere = is_handed_over(active) && head.due == now.wall;
  // A delay must not outlast itself after a crash, even if the job was in memory then (T1).
  const bool is_delayed = write_head && start_of(active.state()) && head.due == active.due();
  if ((release || is_delayed) && head.due && !goes_on_elsewhere) head.wait = active.span();
  if (release && goes_on_elsewhere) {  // it keeps its place among the due jobs (Q8)
    head.due = std::min(now.wall, active.head_on_record.due.value_or(now.wall));
  }
  if (release && stalled.contains(active.stalled_target)) head.target = active.stalled_target;
  if (release && active.hand_over) head.target = active.hand_over->target;
  if (release && (active.worker_use.is_wanted || ending)) pass_on(active, head);
  record_doubts(active, semaphores);
  for (const Entry& entry : active.draft().entries) {
    add_stop(active, entry);
    add_trouble(active, entry);
    if (std::holds_alternative<Settled>(entry)) add_span_of_job(active);
  }
  const bool nothing = active.draft().empty() && !active.permits.has_changes() && !release &&
                       !removed && !write_head;
  if (nothing) {
    forget_if_settled(active);
    return;
  }
  if (release && !head.needs.empty()) note_backlogs(head);
  if (release && active.awaits_quota()) quota_backlog.note(active.state().definition->tenant);
  if (release && head.target == 0) window.note_due(head.due, now);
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
  active.head_on_record = head;
  Draft draft = active.take_draft();
  const std::size_t item = submits.size();
  effects.push_back({CommitEffect::On::submit, item, answer_to(*active.acceptance, item)});
  NewJob job = new_job(active.state().id, std::move(*active.acceptance), encode(draft.entries),
                       std::move(head));
  job.claimed = claimed;
  active.size.add_rows(active.state(), job.first_row.size());
  job.permits = active.permits.take_changes(now.wall, false);
  for (std::string& tag : failure_tags(*active.state().definition, draft.entries)) {
    job.tags.push_back(std::move(tag));
  }
  if (active.state().settled) job.failure = failure_to_publish(active.state());
  submits.push_back(std::move(job));
  active.acceptance.reset();
  add_effects(CommitEffect::On::submit, item, std::move(draft.effects));
  if (active.state().settled) report_settled(active.state(), CommitEffect::On::submit);
}

void Engine::State::record_change(ActiveJob& active, std::optional<JobHead> head, bool release) {
  if (head) active.head_on_record = *head;
  if (head) active.owes_marks = false;
  const bool settled = active.state().settled.has_value();
  const bool goes_on = head && !settled;
  if (head && settled && active.state().definition->message) end_for_message(active);
  const bool keeps_events = active.state().definition->dtm != DtmType::none;  // (Y4)
  std::vector<StepWait> waits =
      active.waits(goes_on, keeps_events ? TimePoint{} : leaps.ago(settings.events_kept, now.wall));
  Draft draft = active.take_draft();
  Change change{.job = active.state().id,
                .at = active.state().last_at,
                .head = std::move(head),
                .blobs = std::move(draft.blobs),
                .waits = std::move(waits),
                .taken = std::move(draft.taken),
                .children = std::move(draft.children),
                .cancelled_children = std::move(draft.cancelled_children),
                .for_parent = for_parent(active, goes_on),
                .hears_letters = is_instance(active.state()),
                .given_up = std::move(draft.given_up),
                .messages = std::move(draft.messages),
                .observed = std::move(draft.observed),
                .instance_end = std::move(draft.instance_end),
                .release = release,
                .remove = draft.remove,
                .permits = active.permits.take_changes(now.wall, goes_on),
                .replacement = std::move(draft.replacement),
                .discarded = std::move(draft.discarded),
                .returned = std::move(draft.returned)};
  if (change.permits) change.permits->awaits_quota = active.awaits_quota();
  if (active.tallies || active.admitted_in != 0) state_assumptions(active, change);
  if (now.wall < change.at) change.clock = now.wall;
  if (!draft.entries.empty()) {
    change.row = active.state().rows;
    change.entries = encode(draft.entries);
    active.size.add_rows(active.state(), change.entries.size());
    change.tags = failure_tags(*active.state().definition, draft.entries,
                               draft.failed_types ? *draft.failed_types : FailedTypes{});
    if (change.permits) tag_for_breakers(change);
    change.raised_tags = raised_tags(active, draft);
    if (change.raised_tags && !active.state().notices.empty()) {
      change.tags.push_back(tag_text(notice_below_tag, to_text(change.raised_tags->job)));
    }
    if (std::ranges::any_of(draft.entries, begins_backoff)) tag_as_retried(change, active);
    change.dropped_rows = active.trim().take_droppable();
  }
  changes.push_back(std::move(change));
  add_effects(CommitEffect::On::change, changes.size() - 1, std::move(draft.effects));
  const auto settles = [](const Entry& entry) { return std::holds_alternative<Settled>(entry); };
  if (settled && std::ranges::any_of(draft.entries, settles)) {
    report_settled(active.state(), CommitEffect::On::change);
    if (const auto failure = failure_to_publish(active.state())) {
      changes.back().messages.push_back(std::move(*failure));
    }
  }
}

void Engine::State::add_effects(CommitEffect::On on, std::size_t item,
                                std::vector<EffectAction> actions) {
  for (EffectAction& action : actions) effects.push_back({on, item, std::move(action)});
}

void Engine::State::add_stop(ActiveJob& active, const Entry& entry) {
  const auto* moved = std::get_if<StepMoved>(&entry);
  const auto* stopping = moved ? std::get_if<Stopping>(&moved->to) : nullptr;
  if (stopping == nullptr || stopping->is_withheld) return;
  active.draft().effects.push_back(StopCall{{active.state().id, stopping->call}, stopping->cause});
}

void Engine::State::add_trouble(ActiveJob& active, const Entry& entry) const {
  if (auto trouble = trouble_in(active.state(), entry)) {
    active.draft().effects.push_back(
        TellTrouble{std::make_unique<StepTrouble>(*std::move(trouble))});
  }
}

JobHead Engine::State::head_of(const ActiveJob& active) const {
  const JobState& job = active.state();
  JobHead head{
      .word = word_of(job), .attention = is_flagged_for_effect(job), .priority = job.priority};
  if (job.settled) {
    head.settled_at = job.last_at;
    // Raised once, as it settles: a rerun clears the flag in the store (P16).
    const bool settles_now = !active.draft().entries.empty();
    head.attention = settles_now
                         ? head.attention || failed_after_commit(job) || leaves_period_open(job)
                         : active.head_on_record.attention;
    return head;
  }
  bool can_go_on = held.contains(job.id) || active.permits.awaits_answer();  // in a moment
  can_go_on = can_go_on || has_conditions_left(job);
  bool lacks_permit = false;
  std::set<std::string> also_needs;
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const bool ready = std::holds_alternative<Ready>(state.condition);
    const auto* parked = std::get_if<Parked>(&state.condition);
    const Obstacle hindered = ready ? obstacle(job, step, *catalogue) : Obstacle::none;
    const bool has_build = hindered == Obstacle::none || hindered == Obstacle::elsewhere;
    const bool lacks_build = !has_build && hindered != Obstacle::paused &&
                             hindered != Obstacle::gate && hindered != Obstacle::bodies;
    const bool is_undecidable = lacks_build && is_prepared(job);  // (P7)
    const bool is_outdated =
        hindered == Obstacle::version_unfit || hindered == Obstacle::build_missing;  // (M20, J8)
    head.attention = head.attention || is_undecidable || is_outdated || wants_attention(state);
    const bool waits_for_type =
        lacks_build || (parked != nullptr &&
                        (parked->reason == ParkReason::crashes || awaits_untried_build(*parked)));
    const bool waits_for_permit = active.permits.waits(step);
    const bool is_callable = ready && has_build && !waits_for_permit;
    const bool waits_for_slot =
        active.worker_use.is_in_backlog && (is_callable || hindered == Obstacle::gate);
    if (waits_for_type || waits_for_slot || (state.unfit_since && missing_type_of(state))) {
      std::string need = waits_for_slot ? backlog_key(job, step) : need_of(job, step);
      if (const auto missing = missing_type_of(state)) need = other_build_of(*missing);
      if (waits_for_slot && (job.gate || !is_for_workers(job, step))) need = quota_need;
      if (head.needs.empty()) head.needs = need;
      if (head.needs != need) also_needs.insert(std::move(need));
      if (has_open_label_choice(job, step)) also_needs.emplace(label_choice_need);
    }
    lacks_permit = lacks_permit || waits_for_permit;
    can_go_on = can_go_on || (is_callable && !waits_for_slot) || is_in_call(state);
  }
  const bool stays_queued = active.awaits_quota() && job.rows == 1 && !lacks_permit;
  const bool is_idle =
      (head.word == JobWord::queued && !stays_queued) || head.word == JobWord::running;
  if (is_idle && !can_go_on && (!head.needs.empty() || lacks_permit)) head.word = JobWord::waiting;
  head.due = can_go_on ? std::optional(now.wall) : active.due();
  if (!head.needs.empty()) watch_labelled_undos(job, head);
  if (!foreign_targets.empty() && active.awaits_quota() &&
      (head.needs == quota_need || also_needs.contains(std::string(quota_need)))) {
    also_needs.insert(own_quota_need(foreign_targets));
  }
  head.also_needs.assign(also_needs.begin(), also_needs.end());
  return head;
}

bool Engine::State::needs_to_be_seen(const ActiveJob& active, const JobHead& head) {
  if (active.acceptance) return true;
  if (active.owes_marks && active.state().progress.broods_open != 0) return true;
  const auto stands_out = [](JobWord word) {
    return word == JobWord::compensating || word == JobWord::paused;
  };
  const JobHead& known = active.head_on_record;
  if (known.wait > Duration::zero()) return true;
  if (known.attention != head.attention || known.priority != head.priority) return true;
  // Whoever takes over after a crash must not find it waiting longer than it does.
  if (head.due && (!known.due || *head.due < *known.due)) return true;
  const bool needs_others = known.needs != head.needs || known.also_needs != head.also_needs;
  if (!known.due && needs_others) return true;
  const bool waited = known.word == JobWord::waiting || known.word == JobWord::prepared;
  // It goes on; but a saga's instance is likely to wait again within a moment.
  const bool is_brief = is_instance(active.state()) && head.word == JobWord::running &&
                        std::ranges::any_of(active.draft().effects, starts_quick_call);
  if (waited && head.word != known.word && !is_brief) return true;
  if (head.word == JobWord::waiting && !head.needs.empty() && known.word != head.word) return true;
  return known.word != head.word && (stands_out(head.word) || stands_out(known.word));
}

bool Engine::State::can_be_set_aside(const ActiveJob& active) const {
  const JobState& job = active.state();
  if (active.has_queued() || !moves.empty() || held.contains(job.id)) return false;
  if (active.permits.awaits_answer() || owes_last_call(active)) return false;
  if (active.worker_use.is_in_backlog) {
    // A job that was loaded for a timer stays until that has fired, in the next turn.
    return active.look_at().value_or(SteadyPoint::max()) > now.steady;
  }
  if (!is_handed_over(active) && has_conditions_left(job)) return false;
  for (const StepIndex step : job.progress.active) {
    if (is_in_call(job.steps[step]) && !passes_with_call(active, step, calls, ending)) return false;
    if (std::holds_alternative<Ready>(job.steps[step].condition) && is_called_here(active, step) &&
        obstacle(job, step, *catalogue) == Obstacle::none && !active.permits.waits(step)) {
      return false;
    }
  }
  const bool is_awaited = !active.near_bodies.empty() || now.steady < active.lingers_until ||
                          active.tenant->keeps_call_for(job.id);
  if (is_awaited && !is_handed_over(active) && !ending) return false;
  const auto look_at = active.look_at();
  if (!look_at || is_handed_over(active)) return true;
  if (is_prepared(job) && job.rows == 1 && window.is_nearly_empty()) return false;
  const bool crowded = window.is_crowded();
  return *look_at - now.steady > (crowded ? set_aside_when_crowded : settings.set_aside_after);
}

void Engine::State::forget_if_settled(ActiveJob& active) {
  if (active.state().settled && active.batches_open == 0) {
    active.leaving = true;
    to_forget.push_back(active.state().id);
  }
}

void Engine::State::note_timer(ActiveJob& active) {
  auto look_at = active.leaving ? std::nullopt : active.look_at();
  if (now.steady < active.lingers_until && !active.leaving) {
    look_at = std::min(active.lingers_until, look_at.value_or(active.lingers_until));
  }
  timers.set(active.state().id, active.timer_set, look_at);
  active.timer_set = look_at;
}

}  // namespace stepd::engine
