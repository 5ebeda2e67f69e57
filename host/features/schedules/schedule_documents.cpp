#include "host/features/schedules/schedule_documents.hpp"

#include <boost/json/value.hpp>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/definition/reference.hpp"
#include "host/core/schedule/due_origin.hpp"
#include "host/core/schedule/scheduled_job.hpp"
#include "host/features/definitions/workflow_calls.hpp"

namespace stepd::http {
namespace {

/// Whether two of the next instants are close enough to be caught up together.
bool may_catch_up_several(const schedule::Schedule& schedule, engine::TimePoint now) {
  if (!schedule.catch_up_window) return true;
  constexpr int instants_max = 24;
  auto at = schedule.timetable.next(now);
  for (int tried = 0; tried < instants_max; ++tried) {
    if (!at) return true;
    const auto next = schedule.timetable.next(*at);
    if (next && *next - *at < schedule.catch_up_window) return true;
    at = next;
  }
  return false;
}

/// Warns of the fields that have no effect beside the others (J13).
std::vector<text::Problem> ignored_schedule_fields(const schedule::Schedule& schedule,
                                                   std::string_view document,
                                                   engine::TimePoint now) {
  std::vector<text::Problem> warnings;
  const auto warn = [&](const std::string& field, const char* message) {
    if (text::child(document, field).empty()) return;
    warnings.push_back({std::string(engine::setting_ignored_code), "/" + field, message});
  };
  if (schedule.catch_up == schedule::CatchUp::none &&
      schedule.catch_up_window >= std::chrono::minutes(1)) {
    warn("catch_up_window", "has no effect with catch_up none; remove one of the two");
  }
  if (schedule.catch_up == schedule::CatchUp::all && !may_catch_up_several(schedule, now)) {
    warn("catch_up",
         "catches up at most one instant, because catch_up_window holds no more; raise that");
  }
  if (schedule.timetable.cron) return warnings;
  if (schedule.jitter > schedule.timetable.every) {
    warn("jitter", "is cut to the time between two instants; make it shorter than every");
  }
  if (!schedule::names_firing_time(schedule.job.view())) {
    warn("zone",
         "does not move the instants of every, which count from start or from 1970 in UTC; use "
         "cron for a local time");
  }
  return warnings;
}

}  // namespace

CheckedSchedule check_schedule(const Scope& scope, const engine::StoredDefinition& row,
                               const engine::WorkflowLookup& lookup) {
  schedule::ParsedSchedule parsed = schedule::parse_schedule(row.content.view());
  if (!parsed.problems.empty()) return {.problems = std::move(parsed.problems)};
  const engine::TimePoint now = scope.host.now().wall;
  const auto next = parsed.schedule.timetable.next(now);
  const auto catalogue = scope.host.catalogue();
  engine::Validated sample = schedule::job_of(
      row.key, parsed.schedule, {next.value_or(now)},
      {*catalogue, scope.settings.defaults, inline_limits(scope.settings), lookup});
  if (sample.problems.empty()) {
    sample.problems = check_workflow_calls(sample.definition);
    for (text::Problem& problem : sample.problems) problem.pointer.insert(0, "/job");
  }
  for (const std::string field : {"args", "tags"}) {
    const std::string_view json = text::child(parsed.schedule.job.view(), field);
    if (json.empty()) continue;
    for (const engine::Reference& each : engine::references_in(text::value_of(json)).placeholders) {
      if (each.target != "scheduled_at" && each.target != "previous_at" &&
          each.target != schedule::previous_run_name) {
        continue;
      }
      sample.warnings.push_back(engine::placeholder_warning(each, "/job/" + field));
    }
  }
  for (text::Problem& each : ignored_schedule_fields(parsed.schedule, row.content.view(), now)) {
    sample.warnings.push_back(std::move(each));
  }
  if (!next) {
    sample.warnings.push_back(
        {"schedule_ended", "/end", "leaves no firing from now on: the schedule will not fire"});
  }
  return {std::move(sample.problems), std::move(sample.warnings), std::move(sample.definition)};
}

void set_next_due(engine::StoredDefinition& row, engine::TimePoint now) {
  if (row.key.kind != engine::DefinitionKind::schedule) return;
  const schedule::ParsedSchedule parsed = schedule::parse_schedule(row.content.view());
  // One that cannot be read is due at once, so that the scheduler records why.
  row.progress.due = parsed.problems.empty() ? parsed.schedule.timetable.next(now) : now;
  schedule::restart_after(row.progress, now);
}

}  // namespace stepd::http
