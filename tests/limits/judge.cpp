#include "tests/limits/judge.hpp"

#include <algorithm>
#include <utility>

#include "model/codec.hpp"

namespace stepd::limits_tests {

using namespace engine;

namespace {

constexpr std::size_t jobs_max = 10'000;

bool matches(const SemaphoreSpec& limit, const std::string& type) {
  if (!limit.step.ends_with('*')) return limit.step == type;
  return type.starts_with(limit.step.substr(0, limit.step.size() - 1));
}

std::vector<storage::SemaphoreName> levels_of(const SemaphoreSpec& spec, const std::string& key) {
  std::vector<storage::SemaphoreName> names{{spec.owner}};
  if (spec.per_key) names.push_back({spec.owner, key});
  return names;
}

bool has(const std::vector<storage::SemaphoreName>& names, const storage::SemaphoreName& name) {
  return std::ranges::find(names, name) != names.end();
}

std::string job_text(const Judge::Job& job) {
  return "job " + job.state.definition->name + " (" + to_text(job.state.id) + ")";
}

}  // namespace

Admission admission_in(const Judge::Job& job) {
  const auto& defined = job.state.definition->admission;
  Admission admission = defined ? *defined : Admission{};
  if (job.moved) {
    admission.run_at = job.moved->run_at;
    admission.delay = job.moved->delay;
  }
  return admission;
}

std::string name_text(const storage::SemaphoreName& name) {
  return std::string(kind_name(name.owner.kind)) + " " + name.owner.tenant + "/" + name.owner.name +
         (name.key ? " at key " + *name.key : "");
}

void Judge::defined(const DefinitionSpec& spec) {
  upset_at_ = clock_.now.steady;
  if (const auto* schedule = std::get_if<ScheduleSpec>(&spec)) {
    schedules_[schedule->owner] = *schedule;
    if (schedule->paused) once_paused_.insert(schedule->owner);
    definitions_[schedule->owner].spec = {.owner = schedule->owner, .overall = {.concurrency = 1}};
    return;
  }
  const auto& after = std::get<SemaphoreSpec>(spec);
  const auto [found, is_new] = definitions_.try_emplace(after.owner);
  Definition& known = found->second;
  if (is_new || known.spec.deleted != after.deleted ||
      known.spec.per_key.has_value() != after.per_key.has_value()) {
    known.reshaped_in = commit_ + 1;
    if (after.owner.kind == DefinitionKind::limit) limits_reshaped_in_ = commit_ + 1;
  }
  known.spec = after;
  known.changed_in = commit_ + 1;
  known.was_changed = !is_new;
  known.has_dropped = known.has_dropped || after.overlap != Overlap::queue_all;
  std::erase_if(gauges_, [&](const auto& gauge) { return gauge.first.owner == after.owner; });
}

void Judge::committed(storage::Reader& reader, Duration asked_at) {
  ++commit_;
  asked_at_ = asked_at;
  // Times from before the clock was set back are corrected by a host's first commit, and by the
  // commit of the turn that sees the leap.
  const bool corrects_times = !std::exchange(has_committed_, true) || asked_at <= leapt_at_;
  if (corrects_times && clock_.was_set_back) upset_at_ = clock_.now.steady;
  News news;
  for (const storage::JobLine& line : reader.page({}, {}, jobs_max)) {
    const auto known = jobs_.find(line.id);
    if (known != jobs_.end() && known->second.is_closed) continue;
    read_job(reader.find(line.id).value_or(LoadedJob{}), news);
  }
  std::ranges::sort(news.admissions);
  for (const auto& [id, gate] : news.admissions) {
    gate == Gate::start_time ? check_start_time(jobs_.at(id)) : check_admission(jobs_.at(id), gate);
  }
  for (auto& [id, job] : jobs_) {
    if (job.state.settled && !std::exchange(job.is_closed, true)) check_settled(job);
  }
  std::map<Name, std::vector<Ending>> endings;
  for (const Ending& ending : news.endings) {
    const auto call = calls_.find(ending.call);
    if (call == calls_.end()) continue;  // the host died before it began
    for (const auto& [owner, definition] : definitions_) {
      if (!matches(definition.spec, call->second.type)) continue;
      for (const Name& name : levels_of(definition.spec, call->second.key)) {
        endings[name].push_back(ending);
      }
    }
  }
  for (const auto& [name, its_endings] : endings) note_endings(name, its_endings);
  check_counts(reader);
  check_debounced_waiters();
}

void Judge::read_job(const LoadedJob& loaded, News& news) {
  const auto [found, is_new] = jobs_.try_emplace(loaded.id);
  Job& job = found->second;
  job.permits = loaded.mail.permits;
  for (const Permit& permit : job.permits) {
    if (permit.slot == queue_slot) note_queue_request(job, permit);
    if (permit.slot == vacancy_slot) job.vacant_in = commit_;
  }
  bool has_new_start = is_new;
  const std::uint64_t known_rows = job.state.rows;
  if (loaded.rows.back().number == known_rows) return;
  job.state = fold(loaded, [&](const JobState&, const JournalRow& row) {
    if (row.number <= known_rows) return;
    for (const Entry& entry : row.entries) {
      if (const auto* admitted = std::get_if<Admitted>(&entry)) {
        news.admissions.emplace_back(loaded.id, admitted->gate);
      } else if (const auto* ended = std::get_if<CallEnded>(&entry)) {
        news.endings.push_back({{loaded.id, ended->call}, ended->outcome});
      } else if (const auto* rescheduled = std::get_if<Rescheduled>(&entry)) {
        ++seen["moved starts"];
        job.moved = rescheduled->start;
        has_new_start = true;
      }
    }
  });
  if (!has_new_start) return;
  job.asked_at = asked_at_;
  job.stored_at = clock_.now.steady;
  job.stored_late_by = clock_.elapsed() - asked_at_;
  if (!is_new) return;
  ++seen["jobs"];
  job.born_in = commit_;
  const JobDefinition& definition = *job.state.definition;
  if (definition.origin) ++seen[undone_job(definition) ? "undos" : "reruns"];
  if (admission_in(job).schedule && !definition.origin) note_firing(job);
}

void Judge::check_start_time(const Job& job) {
  const Admission admission = admission_in(job);
  if (disturbed_.contains(job.state.id) || (!admission.run_at && !admission.delay)) return;
  const bool is_early = admission.run_at ? clock_.highest_wall < *admission.run_at
                                         : clock_.elapsed() - job.asked_at < admission.delay;
  if (is_early) throw Breach("K1: " + job_text(job) + " starts before its time");
  ++seen["delayed starts"];
}

void Judge::check_admission(Job& job, Gate gate) {
  const Admission admission = admission_in(job);
  std::vector<Name> names;
  if (gate == Gate::schedule && admission.schedule) {
    names = {{schedule_named(admission.schedule->name)}};
  } else if (const Job* holder = holder_above(job)) {
    return check_nesting(job, *holder);
  } else {
    names = queue_of(job);
  }
  for (const Name& name : names) {
    job.holds.push_back(name);
    const auto running = std::ranges::count_if(jobs_, [&](const auto& other) {
      const Job& holder = other.second;
      const bool is_vacant =  // It may also have come back in the same commit.
          !name.key && name.owner.kind == DefinitionKind::queue &&
          holder.vacant_in + 1 >= commit_ && holder.vacant_in != 0;
      return !holder.state.settled && has(holder.holds, name) && !is_vacant;
    });
    check_start(name, static_cast<std::size_t>(running), job.state.backward);
  }
  if (gate != Gate::queue || names.empty()) return;
  check_order(job, names.back());
  check_quiet_period(job, names.back());
}

/// Only a job that has replaced an earlier one may start sooner, by `max_wait`.
void Judge::check_quiet_period(const Job& job, const Name& name) {
  const Definition& queue = definitions_.at(name.owner);
  if (queue.spec.overlap != Overlap::debounce || job.born_in <= queue.changed_in) return;
  if (job.state.backward) return;
  if (clock_.elapsed() - job.asked_at >= queue.spec.quiet) {
    ++seen["starts after a quiet period"];
    return;
  }
  for (const auto& [id, other] : jobs_) {
    const JobDefinition& definition = *other.state.definition;
    const bool is_of_key =
        queue_named(admission_in(other).queue, definition.tenant) == name.owner &&
        (!name.key || name.key == key_in(definition.args));
    // A job that is cancelled in the commit that drops it is never seen as dropped.
    const bool was_replaced =
        other.was_dropped || (other.waited_in != 0 && !other.was_granted &&
                              asked_in_.contains({name, other.waited_in + 1}));
    if (!is_of_key || !was_replaced || !queue.spec.max_wait) continue;
    if (clock_.elapsed() - other.asked_at < queue.spec.max_wait) continue;
    ++seen["starts at max_wait"];
    return;
  }
  throw Breach("Q10: " + job_text(job) + " starts within its quiet period");
}

void Judge::check_nesting(const Job& job, const Job& holder) {
  const std::vector<Name> wanted = queue_of(job);
  const std::vector<Name> held = queue_of(holder);
  if (wanted.empty() || held.empty() || job.state.backward) return;
  if (wanted != held) {
    throw Breach("Q1: " + job_text(job) + " runs in " + name_text(wanted.back()) +
                 " below a holder of " + name_text(held.back()));
  }
  ++seen["shared permits"];
}

void Judge::check_order(const Job& job, const Name& name) {
  const Definition& queue = definitions_.at(name.owner);
  const auto is_ordinary = [&](const Job& one) {
    const JobDefinition& definition = *one.state.definition;
    return admission_in(one) == Admission{.queue = name.owner.name} && !definition.origin &&
           !disturbed_.contains(one.state.id) && one.born_in > queue.changed_in;
  };
  if (level_of(name).concurrency != 1 || queue.has_dropped || !is_ordinary(job)) return;
  for (const auto& [id, other] : jobs_) {
    const bool waits = other.state.gate && !other.state.backward;
    if (!waits || !is_ordinary(other) || !has(queue_of(other), name)) continue;
    ++seen["starts in order"];
    if (id < job.state.id && other.state.priority == job.state.priority) {
      throw Breach("Q2: " + job_text(job) + " starts before the older " + job_text(other));
    }
  }
}

void Judge::check_settled(const Job& job) {
  if (!job.permits.empty()) throw Breach("Q2: a permit outlives " + job_text(job));
  const JobDefinition& definition = *job.state.definition;
  const Admission admission = admission_in(job);
  const std::string code = job.state.cause ? job.state.cause->error.code : "";
  if (code == "nested_queue") {
    ++seen["nested queues"];
    const Job* holder = holder_above(job);
    if (holder == nullptr || (!queue_of(*holder).empty() && queue_of(*holder) == queue_of(job))) {
      throw Breach("Q1: " + job_text(job) + " is refused, but its queue is not nested");
    }
  } else if (code == "overlap") {
    ++seen[job.state.gate ? "dropped jobs" : "replaced jobs"];
    const auto queue = definitions_.find(queue_named(admission.queue, definition.tenant));
    const bool by_queue = queue != definitions_.end() && queue->second.has_dropped;
    // A caught-up job is never dropped, but may be replaced once it has started (K4).
    if (!by_queue && (!admission.schedule ||
                      (admission.schedule->patient && job.state.gate == engine::Gate::schedule))) {
      throw Breach("Q6: " + job_text(job) + " is cancelled, but no overlap policy applies to it");
    }
  } else if (code == "deadline" && admission.delay && !disturbed_.contains(job.state.id)) {
    ++seen["deadlines after a delay"];
    // Without a restart the steady clock decides (T1).
    const Duration passed = restarted_at_ < job.stored_at && !clock_.was_set_back
                                ? clock_.now.steady - job.stored_at + job.stored_late_by
                                : clock_.elapsed() - job.asked_at;
    if (passed < *admission.delay + definition.deadline.value_or(Duration{})) {
      throw Breach("K1: the deadline of " + job_text(job) + " does not count from its start time");
    }
  }
  const bool has_not_compensated = undone_job(definition) && job.state.gate;
  if (has_not_compensated && !disturbed_.contains(job.state.id)) {
    throw Breach("Q6: the undo " + job_text(job) + " was dropped");
  }
}

void Judge::call_begins(const CallRequest& request) {
  const Job& job = jobs_.at(request.id.job);
  if (job.state.gate) throw Breach("Q1: " + job_text(job) + " runs before it is admitted");
  check_start_time(job);
  if (request.attempt > ++attempts_[{request.id.job, request.step_index, request.phase}]) {
    throw Breach("Q3: " + job_text(job) + " is charged an attempt that was no call");
  }
  Call& call = calls_[request.id] = {.type = request.type, .key = key_in(request.args)};
  call.tenant = request.tenant;
  call.holds = limit_of(job, call);
  for (const Name& name : call.holds) {
    const auto running = std::ranges::count_if(calls_, [&](const auto& other) {
      return !other.second.ended_at && has(other.second.holds, name);
    });
    check_start(name, static_cast<std::size_t>(running), request.phase == Phase::compensate);
    check_breaker(name, request.id);
  }
}

void Judge::call_ends(CallId id) {
  calls_.at(id).ended_at = clock_.elapsed();
  for (auto& [name, gauge] : gauges_) {
    if (gauge.trial != id) continue;
    gauge.trial.reset();
    gauge.paused_from = clock_.elapsed();
  }
}

void Judge::check_start(const Name& name, std::size_t running, bool ignores_rate) {
  const Definition& definition = definitions_.at(name.owner);
  if (definition.changed_in == commit_) return;
  const SemaphoreLevel level = level_of(name);
  if (definition.spec.paused) throw Breach("Q7: work starts in the paused " + name_text(name));
  if (level.concurrency != 0 && running >= level.concurrency) {
    ++seen["starts at the concurrency"];
    if (running > level.concurrency) {
      throw Breach("Q2: " + std::to_string(running) + " run at once in " + name_text(name));
    }
  }
  if (level.burst == 0 || ignores_rate) return;
  std::vector<Duration>& starts = gauge_of(name).starts;
  starts.push_back(asked_at_);
  for (std::size_t first = 0; first < starts.size(); ++first) {
    const auto count = static_cast<std::int64_t>(starts.size() - first);
    const std::int64_t allowed = level.burst + (clock_.elapsed() - starts[first]) / level.interval;
    if (count == allowed && count > level.burst) ++seen["starts at the rate"];
    if (count > allowed) throw Breach("Q4: the rate of " + name_text(name) + " is exceeded");
  }
}

void Judge::check_breaker(const Name& name, CallId call) {
  const SemaphoreLevel level = level_of(name);
  Gauge& gauge = gauge_of(name);
  const bool is_open = level.breaker_failures != 0 && gauge.opened_in < commit_ &&
                       gauge.failures_least >= level.breaker_failures;
  if (!is_open) return;
  ++seen["trial calls"];
  // Another tenant waits neither for the pause nor for the trial of the only one that fails (Q17).
  const auto is_bystander = [&](CallId id) { return gauge.is_bystander(calls_.at(id).tenant); };
  const bool is_spared =
      (gauge.bystander_in || is_bystander(call)) && !(gauge.trial && is_bystander(*gauge.trial));
  if (!is_spared && (gauge.trial || clock_.elapsed() < gauge.paused_from + level.breaker_pause)) {
    throw Breach("Q5: the open breaker of " + name_text(name) + " admits a call too many");
  }
  gauge.trial = call;
  // A bystander that still waits has its own trial, which the next waiter gets if it leaves.
  if (gauge.bystander_in != commit_) gauge.bystander_in.reset();
}

void Judge::note_endings(const Name& name, const std::vector<Ending>& endings) {
  const std::uint32_t threshold = level_of(name).breaker_failures;
  if (threshold == 0) return;
  Gauge& gauge = gauge_of(name);
  const bool is_known = definitions_.at(name.owner).changed_in != commit_;
  bool may_have_closed = false;
  for (const Ending& ending : endings) {
    const bool is_healthy = ending.outcome == OutcomeKind::succeeded ||
                            ending.outcome == OutcomeKind::suspended ||
                            ending.outcome == OutcomeKind::refused;
    may_have_closed = may_have_closed || is_healthy;
    if (is_healthy && is_known && has(calls_.at(ending.call).holds, name)) gauge.failures_most = 0;
  }
  if (may_have_closed) {
    gauge.failures_least = 0;
    gauge.failed_tenants.clear();
    gauge.bystander_in.reset();
    gauge.trial.reset();
  }
  const bool was_closed = gauge.failures_most < threshold;
  if (was_closed) gauge.paused_from = clock_.elapsed();
  for (const Ending& ending : endings) {
    if (ending.outcome != OutcomeKind::retry) continue;
    const Call& call = calls_.at(ending.call);
    ++gauge.failures_most;
    if (was_closed)
      gauge.paused_from = std::min(gauge.paused_from, call.ended_at.value_or(Duration{}));
    const bool counts = is_known && !may_have_closed && has(call.holds, name);
    if (counts) gauge.failed_tenants.insert(call.tenant);
    if (counts && ++gauge.failures_least == threshold) gauge.opened_in = commit_;
  }
}

std::vector<Judge::Name> Judge::queue_of(const Job& job) const {
  const JobDefinition& definition = *job.state.definition;
  const auto queue = definitions_.find(queue_named(admission_in(job).queue, definition.tenant));
  if (queue == definitions_.end()) return {};
  if (queue->second.spec.deleted || job.born_in <= queue->second.reshaped_in) return {};
  return levels_of(queue->second.spec, key_in(definition.args));
}

/// An exact pattern goes before a prefix (L1).
std::vector<Judge::Name> Judge::limit_of(const Job& job, const Call& call) const {
  if (job.born_in <= limits_reshaped_in_) return {};
  const SemaphoreSpec* best = nullptr;
  for (const auto& [owner, definition] : definitions_) {
    const SemaphoreSpec& limit = definition.spec;
    if (limit.deleted || !matches(limit, call.type)) continue;
    if (best == nullptr || limit.step == call.type) best = &limit;
  }
  return best == nullptr ? std::vector<Name>() : levels_of(*best, call.key);
}

/// The outermost job above it that names a queue.
const Judge::Job* Judge::holder_above(const Job& job) const {
  const auto& parent = job.state.definition->parent;
  if (!parent) return nullptr;
  const Job& above = jobs_.at(parent->job);
  if (const Job* holder = holder_above(above)) return holder;
  return admission_in(above).queue.empty() ? nullptr : &above;
}

SemaphoreLevel Judge::level_of(const Name& name) const {
  const SemaphoreSpec& spec = definitions_.at(name.owner).spec;
  if (spec.deleted) return {};
  return name.key ? spec.per_key.value_or(SemaphoreLevel{}) : spec.overall;
}

Judge::Gauge& Judge::gauge_of(const Name& name) {
  constexpr std::uint32_t unknown = 1000;
  const bool was_changed = definitions_.at(name.owner).was_changed;
  return gauges_.try_emplace(name, Gauge{.failures_most = was_changed ? unknown : 0}).first->second;
}

}  // namespace stepd::limits_tests
