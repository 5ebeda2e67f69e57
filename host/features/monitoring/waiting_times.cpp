#include "host/features/monitoring/waiting_times.hpp"

#include <algorithm>
#include <span>

#include "host/core/rules/job_state.hpp"
#include "model/damage.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

using engine::TimePoint;

constexpr std::size_t jobs_read_max = 20;

/// Returns `latest` unless a step of this type has been ready in the job for longer. The backlog of
/// the quotas has no type, and any step counts there.
TimePoint ready_since(storage::Reader& reader, engine::JobId id, const std::string& type,
                      TimePoint latest) try {
  const auto loaded = engine::unless_damaged(reader.find(id));
  if (!loaded) return latest;
  const engine::JobState job = engine::fold(*loaded);
  for (const engine::StepIndex step : job.progress.active) {
    const engine::StepState& state = job.steps[step];
    if (!std::holds_alternative<engine::Ready>(state.condition)) continue;
    if (type.empty() || job.definition->steps[step].type == type)
      latest = std::min(latest, state.ready_since);
  }
  return latest;
} catch (const engine::UnreadableRecord&) {
  return latest;  // Such a job is parked, and reported as needing attention.
}

/// A backlog is served in the order of ids. Its first job may have slept for days before it needed
/// the step type, so the time comes from its journal. `backlogs` are sorted by their first job.
TimePoint backlogs_since(storage::Reader& reader, std::span<const BacklogFigures> backlogs,
                         TimePoint since) {
  for (const BacklogFigures& backlog : backlogs.first(std::min(backlogs.size(), jobs_read_max))) {
    if (!backlog.oldest_job || engine::created_at(*backlog.oldest_job) >= since) continue;
    since = ready_since(reader, *backlog.oldest_job, backlog.type, since);
  }
  return since;
}

}  // namespace

WaitingTimes waiting_times(const Scope& scope, std::vector<BacklogFigures> backlogs) {
  const TimePoint now = scope.host.now().wall;
  storage::Reader& reader = scope.host.reader();
  std::erase_if(backlogs, [](const BacklogFigures& each) { return !each.oldest_job; });
  std::ranges::sort(backlogs, {}, &BacklogFigures::oldest_job);
  const auto held = std::ranges::stable_partition(
      backlogs, [](const BacklogFigures& each) { return each.waits_for != "quota"; });
  const auto unserved = std::ranges::stable_partition(
      backlogs.begin(), held.begin(),
      [](const BacklogFigures& each) { return each.waits_for == "slot"; });
  WaitingTimes times{.for_step_type = backlogs_since(reader, unserved, now),
                     .for_quota = backlogs_since(reader, held, now)};

  // The engine is asked before the store: a job that it claims in between has waited until then.
  const auto in_memory = scope.host.jobs_in_memory();
  if (!in_memory) return times;
  times.for_quota = std::min(times.for_quota, in_memory->over_quota_since.value_or(now));
  TimePoint since = std::min(now, in_memory->waiting_since.value_or(now));
  if (storage::Survey* survey = scope.settings.survey) {
    since = std::min(since, survey->earliest_due(in_memory->ids).value_or(now));
  }
  times.for_slot = backlogs_since(reader, {backlogs.begin(), unserved.begin()}, since);
  return times;
}

}  // namespace stepd::http
