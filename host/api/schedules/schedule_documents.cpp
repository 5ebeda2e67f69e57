#include "host/api/schedules/schedule_documents.hpp"

#include <boost/json/value.hpp>
#include <utility>

#include "host/api/definitions/workflow_calls.hpp"
#include "host/definition/reference.hpp"
#include "host/schedule/scheduled_job.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/json_value.hpp"

namespace stepd::http {

CheckedSchedule check_schedule(const Scope& scope, const engine::StoredDefinition& row,
                               const engine::WorkflowLookup& lookup) {
  schedule::ParsedSchedule parsed = schedule::parse_schedule(row.content.view());
  if (!parsed.problems.empty()) return {.problems = std::move(parsed.problems)};
  const engine::TimePoint now = scope.host.now().wall;
  const auto next = parsed.schedule.timetable.next(now);
  const auto catalogue = scope.host.catalogue();
  engine::Validated sample =
      schedule::job_of(row.key, parsed.schedule, {next.value_or(now)},
                       {*catalogue, scope.settings.defaults, scope.settings.limits, lookup});
  if (sample.problems.empty()) {
    sample.problems = check_workflow_calls(sample.definition);
    for (text::Problem& problem : sample.problems) problem.pointer.insert(0, "/job");
  }
  for (const std::string field : {"args", "tags"}) {
    const std::string_view json = text::child(parsed.schedule.job.view(), field);
    if (json.empty()) continue;
    for (const engine::Reference& each : engine::references_in(text::value_of(json)).placeholders) {
      if (each.target != "scheduled_at" && each.target != "previous_at") continue;
      sample.warnings.push_back(engine::placeholder_warning(each, "/job/" + field, true));
    }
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
}

}  // namespace stepd::http
