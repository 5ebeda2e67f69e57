#include <algorithm>
#include <string>
#include <utility>

#include "host/core/definition/argument_check.hpp"
#include "host/core/engine/call_keys.hpp"
#include "host/core/engine/call_lease.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/job_traces.hpp"
#include "host/core/engine/source_calls.hpp"
#include "host/core/engine/spare_slots.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/sick_workers.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/function_instance.hpp"
#include "model/large_value.hpp"
#include "model/shared_catalogue.hpp"

/// Waiting steps get the free slots of this host and of its workers, and their calls start.
namespace stepd::engine {
namespace {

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

/// Arguments that were complete when their job or workflow was accepted have been checked whole
/// (Z5).
text::StepSchema unchecked_schema(const JobState& job, const CallRequest& request,
                                  const Catalogue& catalogue) {
  const JobDefinition& definition = *job.definition;
  const StepDefinition& step = definition.steps[request.step_index];
  const bool is_own_workflow = definition.workflow && definition.workflow->name == step.type;
  if (is_own_workflow || (step.snapshot && !step.args_have_references)) return {};
  const StepType* type = catalogue.find(request.type);
  for (const EarlierBuild& earlier : catalogue.earlier_builds(request.type)) {
    if (earlier.type.module == request.module) type = &earlier.type;
  }
  const bool is_its =
      type != nullptr && type->module == request.module && type->version == request.version;
  return is_its ? type->args_schema : text::StepSchema();
}

/// Fills in the fields that depend on the clock, the catalogue or the job in memory.
void complete_request(ActiveJob& active, CallRequest& request, bool expects_pools,
                      const HostContext& host) {
  const JobState& job = active.state();
  if (request.deadline)
    request.deadline = call_deadline(job, host.end_of_deadline(job), host.now.wall);
  request.depth = static_cast<std::uint32_t>(active.ancestors.size());
  if (request.is_function) {
    complete_turn(request, job, *host.catalogue, expects_pools);
    // The method may have been unknown when its message arrived.
    const JobDefinition& own = *job.definition;
    if (!own.message_body.empty() && is_request(own)) {
      request.args = arguments_of_message(own, *host.catalogue);
    }
  }
  name_call(request, *job.definition, host.settings);
  if (text::has_stand_in(request.args.view())) {
    request.unchecked_schema = unchecked_schema(job, request, *host.catalogue);
  }
  request.checkpoint = std::exchange(active.state_on_record, {});
  if (const auto trace = trace_of(job, host)) request.trace = trace->call(request.id.number);
  // The wall clock may have been set back since.
  request.ready_since =
      host.now.steady -
      std::max(host.now.wall - job.steps[request.step_index].ready_since, Duration{});
}

CallLanes::Plugin* take_lane_slot(ActiveJob& active, CallRequest& request, CallLanes& lanes,
                                  const HostContext& host) {
  const JobState& job = active.state();
  request.lease_extension = job.steps[request.step_index].worker.lease;
  // Quick calls are sent ahead as they are, before anybody could put a secret or a part in.
  request.quick = request.secrets.empty() && !active.size.is_large() && !is_source(job) &&
                  lanes.is_quick(request.type) && !text::has_stand_in(request.args.view()) &&
                  !text::has_stand_in(request.own_output.view());
  CallLanes::Plugin* plugin =
      request.quick || is_source(job) ? nullptr : lane_plugin(request.type, lanes, host);
  lanes.take(active.tenant->lane_share(job.definition->is_own), request.quick, plugin);
  return plugin;
}

/// Returns what the call that these entries start takes from LargeCalls.
std::size_t large_bytes_of(const JobState& job, StepIndex step, const Entries& entries) {
  const auto* resolved = std::get_if<ArgumentsResolved>(&entries.front());
  const std::size_t bytes = whole_size((resolved ? resolved->args : args_of(job, step)).view()) +
                            whole_size(job.steps[step].output.view());
  const bool counts = bytes > readable_bytes_max &&
                      std::holds_alternative<CallStarted>(entries.back()) &&
                      !is_run_by_host(job, step);
  return counts ? bytes : 0;
}

/// Returns the database that the step asks about its job's transaction, if it does (P4).
std::string begin_check(const JobDefinition& job, StepIndex step, CheckPace& checks) {
  if (!job.transaction || transaction_of(job) != step) return {};
  checks.begun(job.transaction->database);
  return job.transaction->database;
}

bool has_running_call(std::span<const CallTable::Call> calls, StepIndex step) {
  return std::ranges::any_of(calls, [step](const CallTable::Call& call) {
    return call.track.step == step && !call.track.is_over();
  });
}

}  // namespace

void Engine::State::start_calls() {
  if (host.ending) return;
  if (tenants.quotas()) return_permits_at_quota();
  // A step whose arguments fail rolls its job back, which may make a step of the other kind ready.
  start_plugin_calls();
  while (workers.has_waiting() && start_worker_calls()) start_plugin_calls();
  if (tenants.quotas()) return_permits_at_quota();
}

void Engine::State::start_plugin_calls() {
  for (const ReadyStep& waiter : large_calls.take_fitting()) {
    ActiveJob* active = jobs.find(waiter.job);
    if (!active || !active->is_queued(waiter.step)) continue;
    active->unqueue(waiter.step);
    jobs.touch(*active);
    follow_up(*active);
  }
  while (const auto next = lanes.next()) {
    ActiveJob* active = jobs.find(next->job);
    if (!active || !active->is_queued(next->step)) continue;
    active->unqueue(next->step);
    jobs.touch(*active);
    const StepState& step = active->state().steps[next->step];
    if (!std::holds_alternative<Ready>(step.condition) ||
        obstacle(active->state(), next->step, *host.catalogue) != Obstacle::none ||
        !admissions.may_call(*active, next->step)) {
      continue;
    }
    // While the step waited, workers may have replaced its plugin, or its type become slow.
    if (worker_steps.is_for_workers(active->state(), next->step) ||
        (lanes.is_full() &&
         lacks_spare_slot(called_type(active->state(), next->step), lanes, host))) {
      follow_up(*active);
    } else {
      start_call(*active, next->step);
    }
  }
}

bool Engine::State::start_worker_calls() {
  bool has_progressed = false;
  while (const auto offer = workers.next()) {
    has_progressed = true;
    ActiveJob* active = jobs.find(offer->job);
    assert_that(active != nullptr, offer->job, "a job that waits for a slot is in memory");
    auto& tickets = active->worker_use.tickets;
    const auto ticket = std::ranges::find(tickets, offer->step, &WorkerSlots::Ticket::step);
    workers.withdraw(offer->job, *ticket);
    tickets.erase(ticket);
    jobs.touch(*active);
    if (!admissions.may_call(*active, offer->step)) continue;

    const PoolChoice choice = choose_pools(active->state(), offer->step, *host.catalogue);
    const auto pool = std::ranges::find(choice.here, offer->slot.pool, &StepType::module);
    assert_that(pool != choice.here.end(), offer->job,
                "a step waits only for pools that can run it");
    active->worker_use.was_handed_over = false;
    start_call(*active, offer->step, *pool, offer->slot, choice.barred);
  }
  worker_steps.watch_lines();
  return has_progressed;
}

/// A step that returns its grant asks again at its turn, with the age that it has (Q2).
void Engine::State::return_permits_at_quota() {
  for (auto& [name, tenant] : tenants.all()) {
    if (tenant.permit_steps.empty() && !tenant.passed_over) continue;
    quotas.review_passed_over(tenant);
    quotas.update(tenant);
    if (tenant.quota.calls_max == 0 || tenant.running() < tenant.quota.calls_max) continue;
    const auto steps = tenant.permit_steps;
    for (const auto& [id, step] : steps) {
      ActiveJob& active = *jobs.find(id);
      if (!active.permits.is_granted(step)) continue;
      active.permits.release(step, CallHealth::not_made);
      jobs.touch(active);
      if (!tenant.passed_over) tenant.passed_over = PassedOverStep{id, step};
      if (tenant.passed_over->job == id) continue;
      if (tenant.steps_for_quota() <= quotas.steps_per_call() * tenant.quota.calls_max) continue;
      active.is_over_quota = true;
      jobs.withdraw_steps(active);
      follow_up(active);
    }
  }
}

bool Engine::State::call_source(ActiveJob& active) {
  const JobState& job = active.state();
  const bool is_leaving = host.ending || is_handed_over(active, host);
  if (is_leaving ? !owes_last_call(active) : lanes.slots_added() >= source_calls_max) return false;
  const Obstacle found = obstacle(job, 0, *host.catalogue);
  if (worker_steps.is_for_workers(job, 0) ||
      (found != Obstacle::none && !(is_leaving && found == Obstacle::elsewhere))) {
    // Without its plugin the source has no last call, and the host must not wait for one.
    if (is_leaving) active.source = SourceState::unused;
    return false;
  }
  if (is_leaving) take(active, TimePassed{.steps = {0}});
  if (!std::holds_alternative<Ready>(job.steps.front().condition)) return false;
  if (active.has_queued()) jobs.withdraw_steps(active);
  start_call(active, 0);
  return true;
}

void Engine::State::start_call(ActiveJob& active, StepIndex step, const StepType* pool,
                               const WorkerSlots::Slot& slot, const Rare<BarredWorkers>& barred) {
  const JobState& job = active.state();
  const ModuleHash last_build = job.steps[step].module;
  Entries entries = start(job, step, host.rulebook(), pool);
  const std::size_t large_bytes = pool == nullptr ? large_bytes_of(job, step, entries) : 0;
  if (large_bytes != 0 && !large_calls.admit({job.id, step}, large_bytes))
    return active.queue(step);
  auto records = active.tallies ? tallied_records(active, step) : nullptr;
  if (auto* call = std::get_if<CallStarted>(&entries.back())) {
    call->worker = pool != nullptr
                       ? worker_call(job, *call, *pool, workers.offered(slot.pool), host.settings)
                       : host_call(job, *call, *host.catalogue, host.settings);
    call->worker.is_suspect = slot.is_suspect;
  }
  active.write(std::move(entries), host.now.wall);
  if (active.hand_over) active.hand_over->last_calls.erase(step);
  if (!std::holds_alternative<Running>(job.steps[step].condition)) return follow_up(active);
  assert_that(!has_running_call(calls.of(job.id), step), job.id,
              "a step is not called while one of its calls runs");
  const bool has_permit = active.permits.find(step) != nullptr;
  if (has_permit) active.permits.use(step);
  auto request = std::make_unique<CallRequest>(request_of(job, step, host.fencing_token));
  request->flow_records = std::move(records);
  complete_request(active, *request, builds.expects_pools(), host);
  const JobDefinition& definition = *job.definition;
  bool adds_slot = false;
  CallLanes::Plugin* plugin = nullptr;
  if (pool != nullptr) {
    complete_for_worker(*request, active.state(), host.settings);
    workers.take(slot, *request);
    if (barred) request->barred = barred;
  } else {
    adds_slot = is_source(job) && complete_source_call(active, *request, last_build, lanes, host);
    plugin = take_lane_slot(active, *request, lanes, host);
  }
  if (tenants.quotas()) quotas.update(*active.tenant);
  if (lanes.taken() > host.settings.calls_max + lanes.slots_added())
    checks.give_way(host.now.steady);
  std::string database = begin_check(definition, step, checks);
  const bool is_busy = workers.has_waiting() || (slot.type != nullptr && slot.type->is_behind) ||
                       jobs.touched().size() > early_turn_jobs_max;
  const bool is_early = !has_permit && !is_busy && may_start_early(active, *request, calls);
  const bool is_counted = pool == nullptr && !request->quick && !is_source(job);
  calls.add(request->id, {.step = step,
                          .phase = request->phase,
                          .quick = request->quick,
                          .started_in = output.batch,
                          .tenant = active.tenant,
                          .asks = std::move(database),
                          .worker_slot = slot,
                          .is_own = definition.is_own,
                          .adds_slot = adds_slot,
                          .lease = job.steps[step].worker.lease,
                          .plugin = plugin,
                          .start = is_early ? CallStart::early : CallStart::after_commit,
                          .large_bytes = large_bytes,
                          .cores = is_counted ? cores.begin(*request, host) : nullptr});
  if (is_early) return output.effects.push_back({.action = StartCall{std::move(request)}});
  active.draft().effects.push_back(StartCall{std::move(request)});
}

void Engine::State::free_slot(const CallId& id, const CallTrack& track, bool has_answered) {
  if (track.cores != nullptr) CoreShares::end(*track.cores, id);
  if (track.worker_slot.type != nullptr) workers.give_back(track.worker_slot);
  if (!track.is_on_worker())
    lanes.give_back(track.tenant->lane_share(track.is_own), track.quick, track.plugin);
  if (track.adds_slot) lanes.remove_slot();
  large_calls.give_back(track.large_bytes);
  if (!track.detached() && tenants.quotas()) quotas.update(*track.tenant);
  if (!track.asks.empty()) checks.over(track.asks, has_answered);
}

}  // namespace stepd::engine
