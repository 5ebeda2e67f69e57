#include "host/core/engine/admissions.hpp"

#include <algorithm>
#include <ranges>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/failure_message.hpp"
#include "host/core/rules/rules.hpp"
#include "model/checksum.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/tags.hpp"

namespace stepd::engine {
namespace {

std::string queue_in_words(const HeldQueue& queue) {
  return "queue " + queue.name + (queue.key ? " (key " + text::in_quotes(*queue.key) + ")" : "");
}

/// A descendant of a holder shares its permit, or fails (Q1).
std::optional<Error> nesting_problem(const HeldQueue& held, const HeldQueue& wanted) {
  const bool keys_differ = held.key && wanted.key && held.key != wanted.key;
  if (held.name == wanted.name && !keys_differ) return std::nullopt;
  return Error{"nested_queue",
               "the job needs " + queue_in_words(wanted) + ", but a job above it holds " +
                   queue_in_words(held) +
                   "; queues do not nest, because that can deadlock: remove one of the queues, use "
                   "a limit, or start this job with a message"};
}

/// No queue drops a backfilled firing, which has a submitter. One that was caught up is dropped
/// only in favour of a newer job (K4).
bool is_patient_firing(const JobDefinition& job, Overlap overlap) {
  const std::optional<ScheduleLink>& link = job.admission->schedule;
  if (!link || !link->patient || job.origin) return false;
  return !job.submitter.empty() || overlap == Overlap::skip || overlap == Overlap::queue_one;
}

bool has_start_time(const JobDefinition& job) {
  return next_gate(job, std::nullopt) == Gate::start_time;
}

/// A prepared job waits from its submit, or without one from its acceptance (Q16).
TimePoint at_gate_since(const JobState& job) {
  return has_start_time(*job.definition) ? job.begun_at
                                         : job.submitted_at.value_or(job.accepted_at);
}

std::optional<Due> deadline_from(TimePoint start, const JobDefinition& job) {
  return job.deadline ? std::optional(Due{start + *job.deadline, *job.deadline}) : std::nullopt;
}

bool is_outside_limits(const JobState& job, StepIndex step) {
  return job.definition->is_own || has_bodies(job, step) || transaction_of(*job.definition) == step;
}

CallHealth health_of_last_call(const Entries& entries, StepIndex step) {
  for (const Entry& entry : std::views::reverse(entries)) {
    const auto* ended = std::get_if<CallEnded>(&entry);
    if (ended != nullptr && ended->step == step) return health_of(ended->outcome);
  }
  return CallHealth::unknown;
}

/// The jobs of one `target` and correlation id take turns with such permits (M34).
Permit order_permit(JobId job, const JobDefinition& definition, std::string target,
                    JobIdSource& ids, TimePoint now) {
  return {.job = job,
          .slot = order_slot,
          .ticket = ids.next(now).value,
          .owner = {definition.tenant, DefinitionKind::subscription, std::move(target)},
          .key = definition.message ? definition.message->correlation : "",
          .since = now,
          .turn = turn_of(now, 0)};
}

}  // namespace

std::optional<SemaphoreOwner> schedule_of_firing(const JobDefinition& job) {
  if (!job.admission || !job.admission->schedule || job.origin) return std::nullopt;
  return SemaphoreOwner{job.tenant, DefinitionKind::schedule, job.admission->schedule->name};
}

void Admissions::replace(std::span<const StoredDefinition> rows) {
  semaphores_ = {};
  for (const StoredDefinition& each : rows) semaphores_.put(each, {});
}

Permit Admissions::new_permit(const JobState& job, PermitSlot slot, SemaphoreOwner owner) {
  const StepState* step = is_of_call(slot) ? &job.steps[step_of_slot(slot)] : nullptr;
  const TimePoint since = std::min(host_.now.wall, step ? step->ready_since : at_gate_since(job));
  return {.job = job.id,
          .slot = slot,
          .ticket = ids_.next(host_.now.wall).value,
          .owner = std::move(owner),
          .since = since,
          .turn = turn_of(since, tenants_.priority_of(job)),
          .first = step ? step->phase == Phase::compensate : job.backward,
          .patient = !step && job.past_pivot,  // it could not be dropped
          .attempts = step ? step->attempts : 0};
}

Admissions::GateAnswer Admissions::ask_at_gate(const JobState& job) {
  const JobDefinition& definition = *job.definition;
  const Admission& admission = *definition.admission;
  if (job.gate == Gate::schedule) {
    const ScheduleLink link = admission.schedule.value_or(ScheduleLink{});
    Permit permit =
        new_permit(job, schedule_slot, {definition.tenant, DefinitionKind::schedule, link.name});
    permit.patient = link.patient;
    return PermitRequest{std::move(permit), link.overlap};
  }
  if (semaphores_.is_damaged(definition.tenant, admission.queue) && !job.backward) {
    return damage_of(DefinitionKey{definition.tenant, DefinitionKind::queue, admission.queue})
        .error();
  }
  const SemaphoreDefinition* queue = semaphores_.queue(definition.tenant, admission.queue);
  if (queue == nullptr) {
    // The queue has been deleted (Q7), unless nothing has checked it: a message's job (U19).
    if (job.backward || !definition.message || !has_declared_queue(definition, *host_.catalogue))
      return Admitted{};
    return Error{"unknown_queue", "its step declares the queue " + admission.queue +
                                      ", which this tenant does not have; apply it or add the "
                                      "tenant to its tenants, and replay the message"};
  }
  HeldQueue wanted{admission.queue};
  std::vector<std::string> spellings;
  if (queue->key) {
    auto key = spelled_semaphore_key(*queue->key, {definition.tenant, definition.args.view()});
    if (std::holds_alternative<Error>(key) && has_type_settings(definition, *host_.catalogue)) {
      // A declared queue reads the arguments of its step, which a message may have supplied (U19).
      if (const auto args = next_args(job, 0, host_.rulebook()))
        key = spelled_semaphore_key(*queue->key, {definition.tenant, args->view()});
    }
    auto* error = std::get_if<Error>(&key);
    if (error != nullptr && !job.backward) {
      error->message = "the key of queue " + admission.queue + ": " + error->message;
      return std::move(*error);
    }
    auto name = error != nullptr ? text::ValueName{} : std::get<text::ValueName>(std::move(key));
    wanted.key = std::move(name.text);
    spellings = std::move(name.spellings);
  }
  if (admission.inherited) {
    if (std::ranges::count(spellings, admission.inherited->key) != 0) {
      wanted.key = admission.inherited->key;
    }
    auto problem = nesting_problem(*admission.inherited, wanted);
    if (problem && !job.backward) return *std::move(problem);
    return Admitted{Gate::queue, admission.inherited->key};
  }
  Permit permit =
      new_permit(job, queue_slot, {definition.tenant, DefinitionKind::queue, admission.queue});
  permit.key = std::move(wanted.key);
  if (is_patient_firing(definition, queue->overlap)) permit.patient = true;
  const bool counts_from_start = queue->overlap == Overlap::cancel && has_start_time(definition);
  permit.place = counts_from_start ? place_from(job, job.begun_at) : place_of(job);
  return PermitRequest{std::move(permit), queue->overlap, std::move(spellings), queue->debounce_max,
                       admission.place.has_value()};
}

/// Jobs ask in the order in which they are accepted, and wait on disk (Q3).
bool Admissions::hold_at_gate(NewJob& made, const JobDefinition& definition) {
  if (!definition.admission || !next_gate(definition, std::nullopt)) return false;
  JobState job = fresh(made.id, {std::shared_ptr<void>(), &definition});
  apply(job, JournalRow{1, made.at, decode_entries(made.first_row)});
  if (!job.gate || is_prepared(job)) return false;
  std::optional<Due> due = start_of(job);
  if (!due) {
    GateAnswer answer = ask_at_gate(job);
    auto* request = std::get_if<PermitRequest>(&answer);
    if (request == nullptr) return false;
    made.permits = PermitChanges{.now = host_.now.wall, .requests = {std::move(*request)}};
    due = deadline_from(host_.now.wall, definition);
  }
  wait_on_disk(made, due, job.backward ? JobWord::compensating : JobWord::waiting);
  return true;
}

/// A queue alone orders its jobs. The correlation id of a fault is only inherited.
bool Admissions::hold_in_order(NewJob& made, const JobDefinition& definition,
                               const Subscription& subscription) {
  if (!definition.message || !subscription.ordered || subscription.saga) return false;
  const MessageLink& link = *definition.message;
  const bool has_queue = definition.admission && !definition.admission->queue.empty();
  if (is_fault(link.type) || link.type == job_failed_type || has_queue || definition.is_own ||
      undone_job(definition)) {
    return false;
  }
  const std::string& target = definition.workflow ? definition.workflow->name : link.subscriber;
  Permit permit = order_permit(made.id, definition, target, ids_, host_.now.wall);
  made.permits = PermitChanges{.now = host_.now.wall, .requests = {{std::move(permit)}}};
  wait_on_disk(made, deadline_from(host_.now.wall, definition), JobWord::waiting);
  return true;
}

void Admissions::hold_request(NewJob& made, const JobDefinition& definition) {
  const std::string name = class_of_method(definition.steps.front().type);
  Permit permit = order_permit(made.id, definition, name, ids_, host_.now.wall);
  made.permits = PermitChanges{.now = host_.now.wall, .requests = {{std::move(permit)}}};
  wait_on_disk(made, std::nullopt, JobWord::waiting);
}

/// A request that was quarantined or unreadable before its start has lost its place, and also asks.
void Admissions::ask_for_instance(ActiveJob& active) {
  const JobState& job = active.state();
  if (job.gate || job.paused || job.backward || job.settled) return;
  if (active.permits.find(order_slot) != nullptr) return;
  const std::string name = class_of_method(job.definition->steps.front().type);
  active.permits.request(
      {.permit = order_permit(job.id, *job.definition, name, ids_, host_.now.wall),
       .is_late = true});
}

void Admissions::wait_on_disk(NewJob& made, std::optional<Due> due, JobWord word) {
  // A job that is due stays `queued`, and so stays due if the clock is set back. So does one whose
  // wait the store is about to move by a leap that came before it (T1).
  const bool is_loaded_first =
      due && (due->at <= host_.now.wall || (!host_.moves.empty() && due->span != Duration::zero()));
  if (is_loaded_first) {
    due = Due{host_.now.wall, Duration::zero()};
  } else {
    made.head.word = word;
  }
  made.head.due = due ? std::optional(std::max(due->at, host_.now.wall)) : std::nullopt;
  made.head.wait = due ? due->span : Duration::zero();
  window_.note_due(made.head.due, host_.now);
}

/// The job's second row uses the permit, and is committed together with its first (Q18). If the
/// queue has no room, that row is a conflict, and the job is loaded again and waits (D1).
void Admissions::start_in_free_queue(NewJob& made, std::shared_ptr<const JobDefinition> definition,
                                     BatchId batch) {
  if (!made.permits || made.head.word != JobWord::waiting) return;
  const PermitRequest& request = made.permits->requests.front();
  const bool may_be_free = request.permit.slot == queue_slot && request.spellings.empty() &&
                           request.overlap != Overlap::debounce;
  if (!may_be_free || !free_queues_.try_start(request.permit, batch, host_.now.steady)) return;
  made.claimed = true;
  const JobSize size(*definition, made.definition.size());
  JobState job = fresh(made.id, std::move(definition));
  apply(job, JournalRow{1, made.at, decode_entries(made.first_row)});
  ActiveJob& active = jobs_.add(std::move(job), size);
  window_.note_accepted();
  active.head_on_record = made.head;
  Permit granted = request.permit;
  granted.state = PermitState::granted;
  active.permits.load({granted});
  jobs_.touch(active);
}

/// All calls take their limits in one order, so that no two wait for each other.
bool Admissions::obtain_call_permit(ActiveJob& active, StepIndex step) {
  const JobState& job = active.state();
  const JobDefinition& definition = *job.definition;
  const std::string& type = definition.steps[step].type;
  JobPermits& permits = active.permits;
  if (permits.is_vacant() || permits.awaits_predecessor()) return false;
  const bool has_asked = permits.find(step) != nullptr;
  if (has_asked && !permits.is_granted(step)) return false;
  if (is_outside_limits(job, step)) return true;
  std::vector<QueuesAndLimits::Match> limits;
  if (!has_asked || semaphores_.has_several_limits_for(type)) {
    limits = semaphores_.limits_for(type, definition.tenant,
                                    [&] { return next_args(job, step, host_.rulebook()); });
  }
  PermitSlot slot = step;
  for (QueuesAndLimits::Match& limit : limits) {
    const auto known = permits.all().find(slot);
    if (known != permits.all().end() && known->second.permit.owner.name == limit.name) {
      slot += next_limit_slot;
      continue;
    }
    if (known != permits.all().end()) permits.release(slot, CallHealth::not_made);
    Permit permit = new_permit(job, slot, {{}, DefinitionKind::limit, std::move(limit.name)});
    permit.key = std::move(limit.key);
    permit.caller = std::int64_t{Checksum{}.add(definition.tenant).value()} + 1;
    permits.request({.permit = std::move(permit), .spellings = std::move(limit.spellings)});
    if (!has_asked && active.tenant->note_permit(job.id, step)) quotas_.update(*active.tenant);
    return false;
  }
  if (has_asked) active.tenant->note_permit(job.id, step);
  return true;
}

/// A body may do so for the holder above it, while it is all that the jobs above it wait for.
void Admissions::vacate_or_return(ActiveJob& active) {
  const JobState& job = active.state();
  JobPermits& permits = active.permits;
  if (job.settled || job.gate || permits.is_vacant() == waits_for_retry(job)) return;
  const std::optional<HeldQueue> place = queue_held_by(job);
  if (!place || !place->key || permits.find(return_slot) != nullptr) return;
  const SemaphoreDefinition* queue = semaphores_.queue(job.definition->tenant, place->name);
  const SemaphoreLevel overall = queue != nullptr ? queue->policy.overall : SemaphoreLevel{};
  Permit permit = new_permit(job, permits.is_vacant() ? return_slot : vacancy_slot,
                             {job.definition->tenant, DefinitionKind::queue, place->name});
  permit.patient = true;
  if (permit.slot == return_slot) {
    permit.first = job.backward || overall.interval != Duration::zero();  // It uses up no rate.
    return permits.request({std::move(permit)});
  }
  const auto is_awaited = [](const Ancestor& above) {
    return above.marks.is_idle && above.marks.has_one_open;
  };
  const bool is_holder = permits.find(queue_slot) != nullptr;
  const bool stands_for_holder =
      !active.ancestors.empty() && std::ranges::all_of(active.ancestors, is_awaited);
  permit.state = PermitState::used;
  if (overall.concurrency != 0 && (is_holder || stands_for_holder)) {
    permits.request({std::move(permit)});
  }
}

void Admissions::park_at_damaged_limits(ActiveJob& active) {
  const JobState& job = active.state();
  Entries entries;
  for (const StepIndex step : job.progress.active) {
    if (!std::holds_alternative<Ready>(job.steps[step].condition) || is_outside_limits(job, step) ||
        awaits_condition(job, step) || obstacle(job, step, *host_.catalogue) != Obstacle::none) {
      continue;
    }
    const std::string* limit =
        semaphores_.damaged_limit_for(job.definition->steps[step].type, *host_.catalogue);
    if (limit == nullptr || active.permits.find(step) != nullptr) continue;
    const DamagedRecord damage = damage_of(DefinitionKey{{}, DefinitionKind::limit, *limit});
    entries.emplace_back(moved(job, step, Parked{ParkReason::record_damaged, damage.error()}));
  }
  active.write(std::move(entries), host_.now.wall);
}

bool Admissions::needs(const JobState& job, const Permit& permit) const {
  if (job.settled || permit.state == PermitState::dropped) return false;
  const bool is_used = permit.state == PermitState::used;
  if (permit.slot == order_slot) return is_used || !job.backward;
  if (permit.slot == return_slot) return !waits_for_retry(job) && (permit.first || !job.backward);
  if (!is_of_call(permit.slot)) {
    return is_used || (step_at_gate(job) && permit.first == job.backward);
  }
  const StepIndex index = step_of_slot(permit.slot);
  if (index >= job.steps.size()) return false;
  const StepState& step = job.steps[index];
  if (is_used) return is_in_call(step) || calls_.is_held(job.id);
  if (!std::holds_alternative<Ready>(step.condition)) return false;
  // A request keeps its place while the job is with another host (N8).
  const Obstacle found = obstacle(job, index, *host_.catalogue);
  return (found == Obstacle::none || found == Obstacle::elsewhere) &&
         permit.first == (step.phase == Phase::compensate);
}

void Admissions::return_permits(ActiveJob& active) {
  const JobState& job = active.state();
  std::vector<PermitSlot> unneeded;
  for (const auto& [slot, known] : active.permits.all()) {
    const TimePoint turn = turn_of(known.permit.since, tenants_.priority_of(job));
    // The store may have taken back the grant of the call's earlier limit (Q7).
    const bool is_out_of_order =
        is_of_call(slot) && slot >= next_limit_slot && known.permit.state != PermitState::used &&
        is_waiting(active.permits.all().at(slot - next_limit_slot).permit.state);
    if (is_out_of_order || !needs(job, known.permit)) {
      unneeded.push_back(slot);
    } else if (known.permit.turn != turn && is_waiting(known.permit.state) && slot != order_slot) {
      active.permits.reorder(slot, tenants_.priority_of(job));
    }
  }
  for (const PermitSlot slot : std::views::reverse(unneeded)) {
    active.permits.release(slot, health_of_last_call(active.draft().entries, step_of_slot(slot)));
  }
}

/// A job that an operator has rescheduled starts in any case.
bool Admissions::withdraw_firing(ActiveJob& active) {
  const JobState& job = active.state();
  auto schedule = schedule_of_firing(*job.definition);
  if (!schedule || job.gate != Gate::start_time || job.moved_start) return false;
  if (job.quarantine || semaphores_.is_active(schedule->tenant, schedule->name)) return false;
  Decision decision = withdrawn_firing(job);
  auto* entries = std::get_if<Entries>(&decision);
  if (entries == nullptr) return false;
  active.write(std::move(*entries), host_.now.wall);
  jobs_.touch(active);
  active.permits.count_skipped(*std::move(schedule));
  return true;
}

void Admissions::tag_for_breakers(Change& change) const {
  for (const PermitUpdate& update : change.permits->updates) {
    const bool has_failed = update.health == CallHealth::failing && is_of_call(update.slot);
    if (!has_failed || !semaphores_.has_breaker(update.owner.name)) continue;
    change.tags.push_back(breaker_tag({update.owner.name}));
    if (update.key) change.tags.push_back(breaker_tag({update.owner.name, update.key}));
  }
}

}  // namespace stepd::engine
