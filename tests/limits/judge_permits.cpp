#include <algorithm>

#include "host/core/rules/admission_rules.hpp"
#include "tests/limits/judge.hpp"

namespace stepd::limits_tests {

using namespace engine;

namespace {

constexpr std::size_t semaphores_max = 100;

void add_permit(storage::PermitCounts& counts, const Permit& permit, bool at_key) {
  if (!permit.patient && !permit.cancelled) ++counts.contending;
  if (permit.slot == vacancy_slot) {
    ++counts.vacant;
  } else if (permit.state == PermitState::used) {
    ++counts.used;
  } else if (permit.state == (at_key ? PermitState::waiting_for_key : PermitState::waiting)) {
    ++counts.waiting;
    if (permit.first) ++counts.waiting_first;
  } else {
    ++(permit.state == PermitState::waiting_for_key ? counts.waiting_for_keys : counts.granted);
  }
}

std::vector<storage::Semaphore> semaphores_of(storage::Reader& reader,
                                              const SemaphoreOwner& owner) {
  std::vector<storage::Semaphore> found = reader.key_semaphores(owner, {}, semaphores_max);
  if (auto overall = reader.semaphore({owner})) found.push_back(*std::move(overall));
  return found;
}

}  // namespace

void Judge::check_counts(storage::Reader& reader) {
  const std::map<Name, storage::PermitCounts> before = std::exchange(counts_, {});
  for (const auto& [id, job] : jobs_) {
    for (const Permit& permit : job.permits) {
      if (permit.state == PermitState::dropped) continue;
      add_permit(counts_[{permit.owner}], permit, false);
      if (permit.key) add_permit(counts_[{permit.owner, permit.key}], permit, true);
      if (permit.state != PermitState::used) note_waiter(job, permit);
      // A permit can be requested, granted and used in one commit (Q18).
      if (tickets_.insert(permit.ticket).second && permit.state == PermitState::used) {
        gauge_of({permit.owner}).granted_at = clock_.now.steady;
        if (permit.key) gauge_of({permit.owner, permit.key}).granted_at = clock_.now.steady;
      }
    }
  }
  std::map<Name, storage::PermitCounts> stored;
  for (const auto& [owner, definition] : definitions_) {
    for (const storage::Semaphore& semaphore : semaphores_of(reader, owner)) {
      if (semaphore.counts != storage::PermitCounts{}) stored[semaphore.name] = semaphore.counts;
    }
  }
  if (stored != counts_) throw Breach("Q2: the counts of the semaphores differ from the permits");
  for (const auto& [name, counts] : before) {
    Gauge& gauge = gauge_of(name);
    if (counts.granted != 0) gauge.granted_at = clock_.now.steady;
    if (counts.granted + counts.used != 0) gauge.held_at = clock_.now.steady;
  }
  if (!clock_.was_set_back) return;
  // Times from before the clock was set back are corrected when the first waiter comes.
  for (const auto& [name, counts] : counts_) {
    const auto known = before.find(name);
    if (known != before.end() && known->second.waiting != 0) continue;
    gauge_of(name).granted_at = gauge_of(name).held_at = clock_.now.steady;
  }
}

void Judge::note_waiter(const Job& job, const Permit& permit) {
  for (const Name& name : {Name{permit.owner}, Name{permit.owner, permit.key}}) {
    Gauge& gauge = gauge_of(name);
    if (gauge.is_bystander(job.state.definition->tenant)) gauge.bystander_in = commit_;
  }
}

void Judge::note_queue_request(Job& job, const Permit& permit) {
  job.was_granted = job.was_granted || permit.state == PermitState::granted;
  job.was_dropped = job.was_dropped || permit.state == PermitState::dropped;
  if (is_waiting(permit.state)) job.waited_in = commit_;
  if (std::exchange(job.queue_ticket, permit.ticket) == permit.ticket) return;
  gauge_of({permit.owner, permit.key}).asked_at = clock_.now.steady;
  asked_in_.emplace(Name{permit.owner, permit.key}, commit_);
}

/// A grant that was taken back may wait beside a newer request.
void Judge::check_debounced_waiters() const {
  std::set<Name> awaited;
  for (const auto& [id, job] : jobs_) {
    for (const Permit& permit : job.permits) {
      if (permit.slot != queue_slot || !is_waiting(permit.state)) continue;
      const Definition& queue = definitions_.at(permit.owner);
      if (queue.spec.overlap != Overlap::debounce || job.born_in <= queue.changed_in) continue;
      if (permit.first || job.was_granted) continue;
      const Name name{permit.owner, permit.key};
      if (!awaited.insert(name).second) throw Breach("Q10: two jobs wait in " + name_text(name));
    }
  }
}

void Judge::at_rest(storage::Reader& reader, bool is_idle) {
  for (const auto& [name, counts] : counts_) {
    if (counts.waiting != 0) check_waiters(name, counts);
  }
  for (const auto& [owner, schedule] : schedules_) check_firings(reader, schedule);
  if (!is_idle) return;
  for (const auto& [id, job] : jobs_) {
    if (!job.state.settled) check_resting_job(job);
  }
}

/// Something in the definition must explain why they wait.
void Judge::check_waiters(const Name& name, const storage::PermitCounts& counts) {
  const SemaphoreSpec& spec = definitions_.at(name.owner).spec;
  const SemaphoreLevel level = level_of(name);
  const Gauge& gauge = gauge_of(name);
  const SteadyPoint now = clock_.now.steady;
  const std::int64_t holders = counts.granted + counts.running();
  if (level.concurrency != 0 && holders >= level.concurrency) {
    ++seen["waits for a place"];
  } else if (spec.paused && !spec.deleted && !name.key) {
    ++seen["waits for a resume"];
  } else if (level.burst != 0 && counts.waiting_first == 0 &&
             (counts.granted != 0 ||
              now < std::max(gauge.granted_at, upset_at_) + level.interval)) {
    ++seen["waits for the rate"];
  } else if (level.breaker_failures != 0 && gauge.failures_most >= level.breaker_failures &&
             (holders != 0 || now < std::max(gauge.held_at, upset_at_) + level.breaker_pause)) {
    ++seen["waits for a breaker"];
  } else if (spec.overlap == Overlap::debounce && !spec.deleted &&
             spec.per_key.has_value() == name.key.has_value() && counts.waiting_first == 0 &&
             now < std::max(gauge.asked_at, upset_at_) + spec.quiet) {
    ++seen["waits for a quiet period"];
  } else {
    throw Breach("Q2: " + name_text(name) + " has a free permit and a waiter");
  }
}

void Judge::check_resting_job(const Job& job) const {
  const JobState& state = job.state;
  const std::string name = "job " + state.definition->name + " (" + to_text(state.id) + ")";
  for (const Permit& permit : job.permits) {
    const bool awaits_next_limit =  // The last permit of the call must then be waiting (L1).
        is_of_call(permit.slot) &&
        std::ranges::contains(job.permits, permit.slot + next_limit_slot, &Permit::slot);
    if ((permit.state == PermitState::granted && !awaits_next_limit) ||
        permit.state == PermitState::dropped) {
      throw Breach("Q3: " + name + " sleeps although its request has been answered");
    }
    if (permit.slot == vacancy_slot && !waits_for_retry(state) &&
        !std::ranges::contains(job.permits, return_slot, &Permit::slot)) {
      throw Breach("Q19: " + name + " goes on without its overall place");
    }
    if (permit.state == PermitState::used && is_of_call(permit.slot) &&
        !is_in_call(state.steps[step_of_slot(permit.slot)]) && !disturbed_.contains(state.id)) {
      throw Breach("L1: a permit outlives a call of " + name);
    }
    if (permit.cancelled && !state.backward && !state.past_pivot && !state.cancel_wanted) {
      throw Breach("Q6: " + name + " goes on although a newer job has replaced it");
    }
  }
  if (state.gate == Gate::start_time) {
    const Admission admission = admission_in(job);
    const SteadyPoint since =
        clock_.was_set_back ? std::max(job.stored_at, upset_at_) : job.stored_at;
    const bool is_late = admission.run_at ? clock_.now.wall >= *admission.run_at
                                          : clock_.now.steady - since >= admission.delay;
    if (is_late) throw Breach("K1: " + name + " does not start at its time");
    return;
  }
  for (const StepIndex step : state.progress.active) {
    if (state.paused || !std::holds_alternative<Ready>(state.steps[step].condition)) continue;
    const bool waits = std::ranges::any_of(job.permits, [&](const Permit& permit) {
      return is_waiting(permit.state) &&
             (state.gate || permit.slot == return_slot || step_of_slot(permit.slot) == step);
    });
    if (!waits) throw Breach("Q3: " + name + " neither runs nor waits for a permit");
  }
}

void Judge::at_end(storage::Reader& reader) const {
  for (const auto& [owner, definition] : definitions_) {
    for (const storage::Semaphore& semaphore : semaphores_of(reader, owner)) {
      throw Breach("Q2: the semaphore of " + name_text(semaphore.name) + " outlives its use");
    }
  }
}

void Judge::note_firing(const Job& job) {
  const auto& link = job.state.definition->admission->schedule;
  if (!link) return;
  ++seen[link->patient ? "firings caught up" : "firings"];
  const ScheduleSpec& spec = schedules_.at(schedule_named(link->name));
  const Duration offset = link->scheduled_at - spec.start;
  const bool is_instant =
      offset >= Duration{} && offset % spec.every == Duration{} && offset / spec.every < spec.count;
  if (!is_instant || link->scheduled_at > clock_.highest_wall) {
    throw Breach("S1: schedule " + link->name + " fires for a time that is not its past instant");
  }
  if (const auto& start = job.state.definition->admission->run_at) {
    ++seen["jittered firings"];
    const bool is_last = offset / spec.every + 1 == spec.count;
    const Duration most = is_last ? spec.jitter : std::min(spec.jitter, spec.every);
    if (*start < link->scheduled_at || *start >= link->scheduled_at + most) {
      throw Breach("K6: schedule " + link->name + " delays a firing beyond its jitter");
    }
  }
  if (!fired_.emplace(link->name, link->scheduled_at).second) {
    throw Breach("S1: schedule " + link->name + " fires twice for one instant");
  }
}

/// Each past instant has a job or is counted as missed.
void Judge::check_firings(storage::Reader& reader, const ScheduleSpec& spec) {
  if (once_paused_.contains(spec.owner)) return;
  const SemaphoreOwner& owner = spec.owner;
  const auto row = reader.definition({owner.tenant, owner.kind, owner.name, 1});
  const std::uint64_t missed = row ? row->progress.missed : 0;
  std::uint64_t without_job = 0;
  bool has_latest = true;
  for (int index = 0; index < spec.count; ++index) {
    const TimePoint instant = spec.start + spec.every * index;
    if (instant > clock_.now.wall) break;
    has_latest = fired_.contains({owner.name, instant});
    if (!has_latest) ++without_job;
  }
  if (missed != 0) ++seen["missed firings"];
  const bool is_right = spec.catch_up == "all" ? without_job == 0 && missed == 0
                        : clock_.was_set_back  ? without_job <= missed
                                               : without_job == missed && has_latest;
  if (is_right) return;
  throw Breach("S1: schedule " + owner.name + " has " + std::to_string(without_job) +
               " instants without a job, and counts " + std::to_string(missed) + " as missed");
}

}  // namespace stepd::limits_tests
