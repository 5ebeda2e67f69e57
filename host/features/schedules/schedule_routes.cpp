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
#include "host/features/jobs/render.hpp"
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

void write_schedule_fields(JsonWriter& json, const Scope& scope,
                           const engine::StoredDefinition& row) {
  const engine::ScheduleProgress& progress = row.progress;
  json.member("name", row.key.name);
  json.member("paused", row.paused);
  json.member("definition", row.content);
  write_time(json, "applied_at", row.at);
  write_time(json, "next_at", progress.due);
  write_time(json, "last_at", progress.last_at);
  write_job_id(json, "last_job", progress.last_job);
  json.member("missed", progress.missed);
  json.member("skipped", progress.skipped);
  json.member_or_null("error", progress.error);
  const std::optional<engine::JobId> blocking = blocking_job_of(scope, row);
  write_job_id(json, "blocked_by", blocking);
  json.member("attention", !progress.error.empty() || blocking.has_value());
  const std::optional<FailedJobs> failed = failed_jobs_of(scope, row);
  json.member("consecutive_failures", failed ? failed->in_a_row : 0);
  write_job_id(json, "last_failed_job", failed ? std::optional(failed->latest) : std::nullopt);
}

/// Makes and submits the jobs of one schedule that an operator asks for.
class ManualFirings {
 public:
  ManualFirings(const Scope& scope, const Request& request)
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
    engine::Validated job =
        schedule::job_of(row_.key, parsed_.schedule, firing,
                         {*catalogue_, scope_.settings.defaults, scope_.settings.limits, lookup});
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

engine::TimePoint backfill_time(const JsonBody& body, const std::string& field) {
  const auto time = schedule::parse_time(body.needed_name(field));
  if (!time) invalid("bad_time", "/" + field, schedule::time_fault(body.needed_name(field)));
  return *time;
}

/// The instants from `from` to `to`, both included (K4).
std::vector<engine::TimePoint> backfill_instants(const Scope& scope, const JsonBody& body,
                                                 const schedule::Timetable& timetable) {
  const engine::TimePoint now = scope.host.now().wall;
  const engine::TimePoint from = backfill_time(body, "from");
  const engine::TimePoint to = backfill_time(body, "to");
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
  if (!instants.empty() && now - instants.front() > kept && body.member("force") != "true") {
    invalid("beyond_retention", "/from",
            "is more than " + text::to_text(kept) +
                " ago (retention.keys), so stepd cannot know which instants have run: choose a "
                "later time, or force the backfill, which may run some again");
  }
  return instants;
}

std::string asked_of_schedule(const Request& request, const JsonBody& body) {
  return " schedule=" + request.subject + " tenant=" + request.tenant +
         " actor=" + in_quotes(body.name("actor"));
}

}  // namespace

Answer list_schedules(const Scope& scope, Request& request) {
  return definition_page(
      scope, request, schedule_kind,
      [&scope](JsonWriter& json, const auto& row) { write_schedule_fields(json, scope, row); });
}

Answer show_schedule(const Scope& scope, Request& request) {
  const engine::StoredDefinition row = find_definition(scope, request, schedule_kind);
  const schedule::ParsedSchedule parsed = schedule::parse_schedule(row.content.view());
  const schedule::Timetable& timetable = parsed.schedule.timetable;
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_schedule_fields(json, scope, row);
  std::optional<engine::TimePoint> at;
  if (parsed.problems.empty()) {
    at = timetable.first_from(row.progress.due.value_or(scope.host.now().wall));
  }
  std::vector<engine::TimePoint> instants;
  for (; at && instants.size() < firings_shown; at = timetable.next(*at)) instants.push_back(*at);
  json.key("next");
  json.begin_array();
  for (const engine::TimePoint instant : instants) json.text(timetable.zone.to_text(instant));
  json.end_array();
  if (parsed.schedule.jitter != engine::Duration::zero()) {
    json.key("next_starts");
    json.begin_array();
    for (const engine::TimePoint instant : instants) {
      json.text(timetable.zone.to_text(schedule::jittered(row.key, parsed.schedule, instant)));
    }
    json.end_array();
  }
  json.end_object();
  return reply;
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

Answer run_schedule(const Scope& scope, Request& request) {
  const JsonBody body = json_body_of(scope, request);
  const std::string asked_by = asked_of_schedule(request, body);
  const ManualFirings firings(scope, request);
  std::string request_id = body.name("request_id");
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
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_job_id(json, "job", job);
  json.end_object();
  return reply;
}

/// It is submitted in parts. After a failure the same request submits the rest.
Answer backfill_schedule(const Scope& scope, Request& request) {
  const JsonBody body = json_body_of(scope, request);
  const std::string asked_by = asked_of_schedule(request, body);
  const ManualFirings firings(scope, request);
  const std::vector<engine::TimePoint> instants =
      backfill_instants(scope, body, firings.timetable());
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
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("instants", instants.size());
  json.member("submitted", submitted);
  json.member("skipped", instants.size() - submitted);
  json.end_object();
  return reply;
}

}  // namespace stepd::http
