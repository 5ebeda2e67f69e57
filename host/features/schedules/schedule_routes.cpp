#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "base/http/text.hpp"
#include "base/time/span.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/core/schedule/firing.hpp"
#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/routes.hpp"
#include "host/features/schedules/blocking_job.hpp"
#include "host/features/schedules/failed_jobs.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

namespace stepd::http {
namespace {

constexpr engine::DefinitionKind schedule_kind = engine::DefinitionKind::schedule;
constexpr std::size_t firings_shown = 5;
constexpr std::uint64_t backfill_instants_max = 10'000;
constexpr std::size_t backfill_jobs_per_submit = 500;

/// Returns the fields that a schedule has both in a list and alone.
template <class Schedule>
Schedule schedule_fields(const Scope& scope, const engine::StoredDefinition& row) {
  const engine::ScheduleProgress& progress = row.progress;
  const std::optional<engine::JobId> blocking = blocking_job_of(scope, row);
  const std::optional<FailedJobs> failed = failed_jobs_of(scope, row);
  return {.name = row.key.name,
          .paused = row.paused,
          .definition = row.content,
          .applied_at = to_text(row.at),
          .next_at = maybe_text(progress.due),
          .last_at = maybe_text(progress.last_at),
          .last_job = maybe_text(progress.last_job),
          .missed = progress.missed,
          .skipped = progress.skipped,
          .error = unless_empty(progress.error),
          .blocked_by = maybe_text(blocking),
          .attention = !progress.error.empty() || blocking.has_value(),
          .consecutive_failures = failed ? failed->in_a_row : 0,
          .last_failed_job = maybe_text(failed ? std::optional(failed->latest) : std::nullopt)};
}

/// Makes and submits the jobs of one schedule that an operator asks for.
class ManualFirings {
 public:
  ManualFirings(const Scope& scope, const api::Target& request)
      : scope_(scope),
        row_(find_definition(scope, request, schedule_kind)),
        parsed_(schedule::parse_schedule(row_.content.view())),
        catalogue_(scope.host.catalogue()) {
    if (row_.damaged) throw engine::damage_of(row_.key);
    if (!parsed_.problems.empty()) throw Refusal(job_refused(std::move(parsed_.problems)));
  }

  [[nodiscard]] const schedule::Timetable& timetable() const { return parsed_.schedule.timetable; }

  [[nodiscard]] runtime::JobOffer offer(const schedule::Firing& firing,
                                        engine::SubmitKey key) const {
    const auto lookup = [this](const engine::WorkflowName& name) {
      return runtime::find_workflow(scope_.host.reader(), row_.key.tenant, name);
    };
    engine::Validated job = schedule::job_of(
        row_.key, parsed_.schedule, firing,
        {*catalogue_, scope_.settings.defaults, inline_limits(scope_.settings), lookup});
    if (!job.problems.empty()) {
      Problem problem = job_refused(std::move(job.problems));
      problem.detail = "the schedule's job for " + timetable().zone.to_text(firing.scheduled_at) +
                       " is invalid: correct the schedule or its workflow, and ask again";
      throw Refusal(std::move(problem));
    }
    job.definition.submitter = scope_.caller.actor;
    if (key.generation) {
      job.definition.key_root =
          engine::root_of_firing(scope_.host.lineage().value,
                                 schedule::cause_of_firing(parsed_.schedule, job.definition, key));
    }
    std::string encoded = engine::encode(job.definition);
    return {std::make_shared<const engine::JobDefinition>(std::move(job.definition)),
            std::move(encoded), std::move(key)};
  }

  /// The job that the answer names. Refuses if there is none.
  engine::JobId job_in(const runtime::SubmitAnswer& answer) const {
    if (const auto* accepted = std::get_if<runtime::JobAccepted>(&answer)) return accepted->id;
    if (const auto* exists = std::get_if<runtime::JobExists>(&answer)) return exists->id;
    if (const auto* full = std::get_if<runtime::NotStored>(&answer)) {
      refuse_unrecorded(scope_.host, *full);
    }
    if (const auto* unsure = std::get_if<runtime::StoreUnsure>(&answer)) {
      refuse_unrecorded(scope_.host, *unsure);
    }
    // The content hash of these keys is constant, so none is taken by other content.
    refuse(409, "not_possible", std::get<runtime::NotStorable>(answer).message);
  }

 private:
  const Scope& scope_;
  engine::StoredDefinition row_;
  schedule::ParsedSchedule parsed_;
  std::shared_ptr<const engine::Catalogue> catalogue_;  // shared with the host
};

engine::TimePoint backfill_time(const Scope& scope, const std::string& field,
                                const std::string& value) {
  const auto time = schedule::parse_time(required_name(scope, field, value));
  if (!time) invalid("bad_time", "/" + field, schedule::time_fault(value));
  return *time;
}

/// The instants from `from` to `to`, both included (K4).
std::vector<engine::TimePoint> backfill_instants(const Scope& scope, const api::Backfill& body,
                                                 const schedule::Timetable& timetable) {
  const engine::TimePoint now = scope.host.now().wall;
  const engine::TimePoint from = backfill_time(scope, "from", body.from);
  const engine::TimePoint to = backfill_time(scope, "to", body.to);
  if (to < from) invalid("out_of_range", "/to", "is before from: swap them");
  if (to > now) {
    invalid(
        "out_of_range", "/to",
        "is in the future: a backfill ends at the latest now, at " + timetable.zone.to_text(now));
  }
  std::vector<engine::TimePoint> instants;
  for (auto at = timetable.first_from(from); at && *at <= to; at = timetable.next(*at)) {
    if (instants.size() == backfill_instants_max) {
      invalid("too_many_instants", "/to",
              "gives more than 10000 instants, the limit of one backfill: end it at " +
                  timetable.zone.to_text(instants.back()) + " and start another after that");
    }
    instants.push_back(*at);
  }
  const engine::Duration kept = scope.host.keys_kept();
  if (!instants.empty() && now - instants.front() > kept && body.force != true) {
    invalid("beyond_retention", "/from",
            "is more than " + text::to_text(kept) +
                " ago (retention.keys), so stepd cannot know which instants have run: choose a "
                "later time, or force the backfill, which may run some again");
  }
  return instants;
}

std::string asked_of_schedule(const api::Target& request, const std::string& actor) {
  return " schedule=" + request.subject + " tenant=" + request.tenant +
         " actor=" + in_quotes(actor);
}

}  // namespace

api::SchedulePage list_schedules(const Scope& scope, const api::ListSchedulesRequest& request) {
  const DefinitionPage page = definition_keys(scope, request, schedule_kind);
  const auto line_of = [&scope](const engine::StoredDefinition& row) {
    return schedule_fields<api::ScheduleLine>(scope, row);
  };
  return {.schedules = page.lines<api::ScheduleLine>(scope.host.reader(), line_of),
          .next = page.next};
}

api::Schedule show_schedule(const Scope& scope, const api::ShowScheduleRequest& request) {
  const engine::StoredDefinition row = find_definition(scope, request, schedule_kind);
  const schedule::ParsedSchedule parsed = schedule::parse_schedule(row.content.view());
  const schedule::Timetable& timetable = parsed.schedule.timetable;
  auto shown = schedule_fields<api::Schedule>(scope, row);
  if (parsed.schedule.jitter != engine::Duration::zero()) shown.next_starts.emplace();
  if (!parsed.problems.empty()) return shown;
  for (auto at = timetable.first_from(row.progress.due.value_or(scope.host.now().wall));
       at && shown.next.size() < firings_shown; at = timetable.next(*at)) {
    shown.next.push_back(timetable.zone.to_text(*at));
    if (!shown.next_starts) continue;
    const engine::TimePoint start = schedule::jittered(row.key, parsed.schedule, *at);
    shown.next_starts->push_back(timetable.zone.to_text(start));
  }
  return shown;
}

api::DefinitionChanges delete_schedule(const Scope& scope,
                                       const api::DeleteScheduleRequest& request) {
  return delete_definition(scope, request, schedule_kind);
}

api::PauseAnswer pause_schedule(const Scope& scope, const api::PauseScheduleRequest& request) {
  return set_paused(scope, request, schedule_kind, true);
}

api::PauseAnswer resume_schedule(const Scope& scope, const api::ResumeScheduleRequest& request) {
  return set_paused(scope, request, schedule_kind, false);
}

api::ScheduleRun run_schedule(const Scope& scope, const api::RunScheduleRequest& request) {
  const std::string asked_by =
      asked_of_schedule(request, checked_name(scope, "actor", request.body.actor));
  const ManualFirings firings(scope, request);
  std::string request_id = checked_name(scope, "request_id", request.body.request_id);
  if (request_id.empty()) request_id = fresh_id();
  const auto now = std::chrono::floor<std::chrono::seconds>(scope.host.now().wall);
  const runtime::JobOffer offer =
      firings.offer({now}, schedule::key_of_request(request.subject, request_id));
  const auto reservation = reserve_job(scope, offer);
  const auto answers = scope.host.submit({offer});
  const engine::JobId job = firings.job_in(answers.front());
  if (std::holds_alternative<runtime::JobAccepted>(answers.front())) {
    scope.settings.note("schedule run job=" + engine::to_text(job) + asked_by);
  }
  return {.job = engine::to_text(job)};
}

/// It is submitted in parts. After a failure the same request submits the rest.
api::Backfilled backfill_schedule(const Scope& scope, const api::BackfillScheduleRequest& request) {
  const std::string asked_by =
      asked_of_schedule(request, checked_name(scope, "actor", request.body.actor));
  const ManualFirings firings(scope, request);
  const std::vector<engine::TimePoint> instants =
      backfill_instants(scope, request.body, firings.timetable());
  std::size_t submitted = 0;
  for (std::size_t at = 0; at < instants.size();) {
    std::vector<runtime::JobOffer> offers;
    std::size_t bytes = 0;
    while (at < instants.size() && offers.size() < backfill_jobs_per_submit &&
           bytes < schedule::bytes_per_commit) {
      const engine::TimePoint instant = instants[at++];
      engine::SubmitKey key = schedule::key_of_instant(request.subject, instant);
      key.rerun_unsuccessful = true;
      // A restore may have lost the instant's job. A forced backfill repeats older ones (A11).
      if (scope.host.now().wall - instant <= scope.host.keys_kept()) key.generation = 0;
      offers.push_back(firings.offer({instant, true}, std::move(key)));
      bytes += offers.back().encoded.size();
    }
    for (const runtime::SubmitAnswer& answer : submit_within_quota(scope, std::move(offers))) {
      firings.job_in(answer);
      if (std::holds_alternative<runtime::JobAccepted>(answer)) ++submitted;
    }
  }
  scope.settings.note("schedule backfilled submitted=" + std::to_string(submitted) + asked_by);
  return {
      .instants = instants.size(), .submitted = submitted, .skipped = instants.size() - submitted};
}

}  // namespace stepd::http
