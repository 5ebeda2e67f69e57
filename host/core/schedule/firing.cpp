#include "host/core/schedule/firing.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "host/core/schedule/due_origin.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

namespace stepd::schedule {
namespace {

constexpr engine::Duration tick{1};
constexpr engine::Duration late_after = std::chrono::minutes(1);
constexpr engine::Duration shift_max = std::chrono::hours(3);

/// A stored instant may come from other rules for its zone, on another host or before an update.
/// Returns the nearest instant by this host's rules, or `stored` if none is near (K3). A tie goes
/// to the earlier one, or two hosts could put a firing off for ever.
TimePoint by_own_rules(const Timetable& timetable, TimePoint stored) {
  if (!timetable.cron || stored != std::chrono::floor<std::chrono::seconds>(stored)) return stored;
  const TimePoint later = timetable.first_from(stored).value_or(TimePoint::max());
  if (later == stored) return stored;
  const auto earlier = timetable.previous(stored);
  if (earlier && earlier >= timetable.start &&
      stored - *earlier <= std::min(later - stored, shift_max)) {
    return *earlier;
  }
  return later - stored <= shift_max ? later : stored;
}

/// Returns the last firing, unless an edit, a pause or a missed instant has followed it.
std::optional<TimePoint> last_unbroken(const engine::ScheduleProgress& progress) {
  const bool is_unbroken = progress.unbroken_since && progress.unbroken_since <= progress.last_at;
  return is_unbroken ? progress.last_at : std::nullopt;
}

/// When no instant is due. If the clock has been set back, the schedule goes on from the new time,
/// unless every instant from there to the last firing has fired. Keys stop other repeats.
std::optional<TimePoint> corrected_due(const Timetable& timetable,
                                       const engine::ScheduleProgress& progress, TimePoint now) {
  const auto next = timetable.next(now);
  const auto last = last_unbroken(progress);
  if (next && last && *next != *last && *next == by_own_rules(timetable, *last)) {
    return timetable.next(*next);
  }
  const bool has_fired = next && progress.unbroken_since && progress.last_at &&
                         *next >= *progress.unbroken_since && *next <= *progress.last_at;
  return has_fired ? timetable.next(*progress.last_at) : next;
}

std::string in_words(const text::Problem& problem) {
  return problem.pointer + " " + problem.message;
}

/// Returns false if the job is refused. Its instant then stays due, since a deploy may correct it.
bool add_firing(engine::FiringAsked& asked, const Schedule& schedule, const Firing& firing,
                const JobContext& context, TimePoint now) {
  engine::ScheduleProgress& progress = asked.progress;
  engine::Validated validated = job_of(asked.schedule, schedule, firing, context);
  if (!validated.problems.empty()) {
    progress.error = in_words(validated.problems.front());
    progress.due = firing.scheduled_at;
    return false;
  }
  engine::FiringAsked::Job job{std::move(validated.definition),
                               key_of_instant(asked.schedule.name, firing.scheduled_at)};
  job.definition.key_root = cause_of_firing(schedule, job.definition, job.key);
  if (const TimePoint start = jittered(asked.schedule, schedule, firing.scheduled_at);
      start > now) {
    job.definition.admission.ensure().run_at = start;
  }
  asked.jobs.push_back(std::move(job));
  progress.error.clear();
  if (!last_unbroken(progress) || progress.last_at >= firing.scheduled_at) {
    progress.unbroken_since = firing.scheduled_at;
  }
  progress.last_at = firing.scheduled_at;
  return true;
}

/// Returns the instant of this timetable that a due time from other zone rules stands for. `last`
/// is the firing just before it, if that is known. With `0 9,10 * * *` and an hour of difference,
/// only the distance between the two tells which instant is meant.
std::optional<TimePoint> meant_instant(const Timetable& timetable, TimePoint due,
                                       std::optional<TimePoint> last) {
  constexpr engine::Duration searched = std::chrono::hours(12);
  const auto after_last = last ? timetable.next(*last) : std::nullopt;
  if (after_last == due) return due;
  std::optional<TimePoint> nearest;
  const auto consider = [&](std::optional<TimePoint> at) {
    if (!at || at < timetable.start) return;
    if (!nearest || std::chrono::abs(*at - due) < std::chrono::abs(*nearest - due)) nearest = at;
  };
  if (last) {
    // The rules may have agreed until the last firing.
    if (after_last && timetable.first_from(*last) == last &&
        std::chrono::abs(*after_last - due) <= shift_max) {
      consider(after_last);
    }
    for (auto at = timetable.first_from(due - searched); at && *at <= due + searched;
         at = timetable.next(*at)) {
      if (timetable.previous(*at) == *at - (due - *last)) consider(at);
    }
  }
  if (nearest) return nearest;
  consider(timetable.previous(due));
  consider(timetable.first_from(due));
  return nearest;
}

/// Counts the instants that a plan passes over because other zone rules gave the stored due time
/// (K3). The plan fires, counts or awaits every instant from `planned_from` on.
std::uint64_t lost_to_zone_rules(const Timetable& timetable, const engine::ScheduleProgress& stored,
                                 TimePoint planned_from) {
  if (!timetable.cron || !stored.due || stored.due <= stored.last_at) return 0;
  if (*stored.due != std::chrono::floor<std::chrono::seconds>(*stored.due)) return 0;
  const auto meant = meant_instant(timetable, *stored.due, last_unbroken(stored));
  return meant && *meant < planned_from ? timetable.count(*meant, planned_from) : 0;
}

/// An edit, or a clock that was behind for a while, may have moved the due time back.
TimePoint after_last_firing(TimePoint due, std::optional<TimePoint> last, TimePoint now) {
  return last && *last <= now ? std::max(due, *last + tick) : due;
}

/// The stored due time fires or is counted, even if it is no instant of this timetable (K8).
FiringPlan plan_of_row(const engine::StoredDefinition& row, const Schedule& schedule, TimePoint now,
                       std::size_t firings_max) {
  engine::ScheduleProgress progress = row.progress;
  if (!progress.due) return plan_firings(schedule, progress, now, firings_max);
  const bool predates_edit = progress.is_retimed && *progress.due <= std::min(row.at, now);
  if (!predates_edit) progress.due = by_own_rules(schedule.timetable, *progress.due);
  FiringPlan plan = plan_firings(schedule, progress, now, firings_max);
  if (predates_edit && plan.firings.empty() && plan.missed == 0) plan.missed = 1;
  if (progress.is_retimed) return plan;
  const TimePoint planned_from = *progress.due > now
                                     ? plan.due.value_or(now + tick)
                                     : after_last_firing(*progress.due, progress.last_at, now);
  plan.missed += lost_to_zone_rules(schedule.timetable, row.progress, planned_from);
  return plan;
}

}  // namespace

TimePoint jittered(const engine::DefinitionKey& key, const Schedule& schedule, TimePoint instant) {
  if (schedule.jitter == engine::Duration::zero()) return instant;
  const TimePoint end = instant + schedule.jitter;
  const auto range = std::chrono::ceil<std::chrono::milliseconds>(
      std::min(end, schedule.timetable.next(instant).value_or(end)) - instant);
  const std::string digest =
      engine::cause_digest({key.tenant, key_of_instant(key.name, instant).key});
  // The last group of this UUID has 48 bits of the hash, and 100 years have 2^42 milliseconds.
  const std::int64_t number = std::stoll(digest.substr(digest.rfind('-') + 1), nullptr, 16);
  return instant + std::chrono::milliseconds(number % range.count());
}

FiringPlan plan_firings(const Schedule& schedule, const engine::ScheduleProgress& progress,
                        TimePoint now, std::size_t firings_max) {
  const Timetable& timetable = schedule.timetable;
  if (!progress.due || *progress.due > now) return {.due = corrected_due(timetable, progress, now)};
  const TimePoint from = after_last_firing(*progress.due, progress.last_at, now);

  TimePoint kept_from = from;
  if (schedule.catch_up_window) kept_from = std::max(from, now - *schedule.catch_up_window);
  if (schedule.catch_up == CatchUp::none) kept_from = std::max(kept_from, now - late_after + tick);
  if (schedule.catch_up != CatchUp::all) {
    kept_from = std::max(kept_from, timetable.previous(now + tick).value_or(kept_from));
  }
  FiringPlan plan{.missed = timetable.count(from, kept_from),
                  .due = timetable.first_from(kept_from)};
  while (plan.due && *plan.due <= now && plan.firings.size() < firings_max) {
    const TimePoint instant = *plan.due;
    plan.due = timetable.next(instant);
    const bool is_overtaken = plan.due && *plan.due <= now;
    plan.firings.push_back({instant, is_overtaken || now - instant >= late_after});
  }
  // The periods of two timetables meet at the last firing, without a gap or an overlap (K2).
  if (progress.is_retimed && plan.missed == 0 && !plan.firings.empty() &&
      progress.last_at < plan.firings.front().scheduled_at) {
    plan.firings.front().previous_at = progress.last_at;
  }
  return plan;
}

std::string cause_of_firing(const Schedule& schedule, const engine::JobDefinition& job,
                            const engine::SubmitKey& key) {
  return engine::cause_digest({job.tenant, key.key, schedule.job.view(), job.args.view(),
                               std::to_string(job.workflow ? job.workflow->version : 0)});
}

bool has_other_zone_rules(const engine::StoredDefinition& row) {
  const engine::ScheduleProgress& stored = row.progress;
  if (row.damaged || !stored.due) return false;
  const TimePoint due = *stored.due;
  // These due times come from a host without the zone, or from the timetable before an edit.
  if (due != std::chrono::floor<std::chrono::seconds>(due)) return false;
  if (stored.is_retimed && due <= row.at) return false;
  const ParsedSchedule parsed = parse_schedule(row.content.view());
  const Timetable& timetable = parsed.schedule.timetable;
  if (!parsed.problems.empty() || !timetable.cron) return false;
  const auto last = last_unbroken(stored);
  if (last && timetable.first_from(*last) != last) return true;
  // A clock that was set back leaves a due time before its origin.
  return timetable.first_from(std::min(due, due_origin(stored).value_or(due))) != due;
}

std::optional<engine::FiringAsked> fire(const engine::StoredDefinition& row, TimePoint now,
                                        const JobContext& context, std::size_t firings_max,
                                        std::string_view uncovered_since) {
  if (row.paused || row.deleted_at) return std::nullopt;
  engine::FiringAsked asked{.schedule = row.key, .progress = row.progress};
  engine::ScheduleProgress& progress = asked.progress;
  const ParsedSchedule parsed = parse_schedule(row.content.view());
  if (row.damaged) {
    progress.error = engine::damage_of(row.key).what();
  } else if (parsed.problems.empty()) {
    const FiringPlan plan = plan_of_row(row, parsed.schedule, now, firings_max);
    progress.due = plan.due;
    progress.missed += plan.missed;
    if (plan.missed != 0) restart_after(progress, now);
    if (plan.missed != 0 || !plan.firings.empty()) progress.is_retimed = false;
    std::size_t job_bytes = 0;  // the jobs of one schedule have about the same size
    for (Firing firing : plan.firings) {
      if (job_bytes == 0 && !asked.jobs.empty()) {
        job_bytes = engine::encode(asked.jobs.front().definition).size();
      }
      if (job_bytes * asked.jobs.size() >= bytes_per_commit) {
        progress.due = firing.scheduled_at;
        break;
      }
      if (progress.last_at && *progress.last_at < firing.scheduled_at) {
        firing.previous_run_at = asked.jobs.empty() && !uncovered_since.empty()
                                     ? std::string(uncovered_since)
                                     : parsed.schedule.timetable.zone.to_text(*progress.last_at);
      }
      if (!add_firing(asked, parsed.schedule, firing, context, now)) break;
    }
  } else {
    // Its zone is missing on this machine. The instants stay due for a host that has it.
    progress.error = in_words(parsed.problems.front());
  }
  if (asked.jobs.empty() && progress == row.progress) return std::nullopt;
  return asked;
}

}  // namespace stepd::schedule
