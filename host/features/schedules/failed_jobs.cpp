#include "host/features/schedules/failed_jobs.hpp"

#include <algorithm>
#include <map>
#include <span>
#include <utility>

#include "host/core/schedule/schedule.hpp"
#include "host/core/schedule/scheduled_job.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/tags.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

using engine::StoredDefinition;

constexpr std::size_t counted_max = 20;
constexpr std::size_t instants_tried_max = 20;

std::vector<std::vector<storage::JobEnd>> latest_ends(storage::Survey& survey,
                                                      std::span<const StoredDefinition> schedules,
                                                      std::size_t limit) {
  std::vector<storage::TenantTag> tags;
  tags.reserve(schedules.size());
  for (const StoredDefinition& each : schedules) {
    tags.push_back({each.key.tenant, engine::tag_text(engine::schedule_tag, each.key.name)});
  }
  return survey.latest_ends(tags, limit);
}

/// Returns the schedule's last instant, and the first ones after that of the job.
std::vector<engine::TimePoint> later_instants(storage::Reader& reader, const StoredDefinition& row,
                                              engine::JobId id) {
  const std::optional<engine::TimePoint> last = row.progress.last_at;
  if (!last) return {};
  std::vector<engine::TimePoint> instants{*last};
  const schedule::ParsedSchedule parsed = schedule::parse_schedule(row.content.view());
  const auto job = engine::unless_damaged(reader.find(id));
  if (!parsed.problems.empty() || !job) return instants;
  const engine::JobDefinition definition = engine::decode_definition(job->definition);
  if (!definition.admission || !definition.admission->schedule) return instants;
  const schedule::Timetable& timetable = parsed.schedule.timetable;
  for (auto at = timetable.next(definition.admission->schedule->scheduled_at);
       at && *at < *last && instants.size() < instants_tried_max; at = timetable.next(*at)) {
    instants.push_back(*at);
  }
  return instants;
}

/// Retention may remove a successful job before an older one that has failed. The key of its
/// instant then still tells that it has succeeded.
bool has_removed_success(const Scope& scope, const StoredDefinition& row,
                         engine::JobId failed) try {
  if (!row.progress.last_job || *row.progress.last_job <= failed) return false;
  storage::Reader& reader = scope.host.reader();
  return std::ranges::any_of(later_instants(reader, row, failed), [&](engine::TimePoint instant) {
    engine::SubmitKey key = schedule::key_of_instant(row.key.name, instant);
    key.rerun_unsuccessful = true;
    const auto holder = reader.job_of_key(row.key.tenant, key, scope.host.now().wall);
    return holder && holder->id > failed && reader.journal(holder->id, 0, 1).empty();
  });
} catch (const engine::UnreadableRecord&) {
  return false;  // The job has failed, even if its definition cannot be read.
}

std::vector<FailedJobs> failed_jobs_among(const Scope& scope,
                                          std::span<const StoredDefinition> schedules) {
  std::vector<FailedJobs> found;
  if (scope.settings.survey == nullptr) return found;
  const auto all = latest_ends(*scope.settings.survey, schedules, counted_max);
  std::map<std::size_t, FailedJobs> by_place;
  scope.host.reader().read_each(schedules.size(), [&](std::size_t at) {
    const std::vector<storage::JobEnd>& ends = all.at(at);
    const auto failed =
        std::ranges::find(ends, true, &storage::JobEnd::has_succeeded) - ends.begin();
    if (failed == 0 || has_removed_success(scope, schedules[at], ends.front().job)) return;
    by_place[at] = {schedules[at].key, static_cast<std::size_t>(failed), ends.front().job};
  });
  for (auto& [place, jobs] : by_place) found.push_back(std::move(jobs));
  return found;
}

}  // namespace

std::optional<FailedJobs> failed_jobs_of(const Scope& scope, const StoredDefinition& schedule) {
  std::vector<FailedJobs> found = failed_jobs_among(scope, {&schedule, 1});
  return found.empty() ? std::nullopt : std::optional(std::move(found.front()));
}

/// A first pass reads one job of each schedule, since most of them are well.
std::vector<FailedJobs> schedules_with_failed_jobs(const Scope& scope) {
  if (scope.settings.survey == nullptr) return {};
  auto schedules = scope.host.reader().definitions_of_kind(engine::DefinitionKind::schedule);
  std::erase_if(schedules, [](const StoredDefinition& each) { return each.paused; });
  const auto latest = latest_ends(*scope.settings.survey, schedules, 1);
  std::vector<StoredDefinition> suspects;
  for (std::size_t at = 0; at < schedules.size(); ++at) {
    if (latest.at(at).empty() || latest[at].front().has_succeeded) continue;
    suspects.push_back(std::move(schedules[at]));
  }
  return failed_jobs_among(scope, suspects);
}

}  // namespace stepd::http
