#include <algorithm>
#include <boost/json/value.hpp>
#include <chrono>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/core/rules/dtm_verbs.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/runtime/verbs/step_path.hpp"
#include "host/core/values/job_values.hpp"
#include "host/features/definitions/named_jobs.hpp"
#include "host/features/files/job_files.hpp"
#include "host/features/hints.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/jobs/reruns/prepared_reruns.hpp"
#include "host/features/jobs/reruns/repeated_effects.hpp"
#include "host/features/jobs/verb_body.hpp"
#include "host/features/jobs/verbs_of_jobs.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/dtm_key.hpp"
#include "model/names.hpp"
#include "model/resumption.hpp"

namespace stepd::http {
namespace {

using engine::Verb;

/// Sends the decision to roll back, as DTM's `abort` does. The step then waits a moment for the
/// verb, so that the journal has the operator's cause.
void decide_dtm_rollback(const Scope& scope, const engine::LoadedJob& job, const Verb& verb,
                         const std::string& key) {
  constexpr std::chrono::seconds verb_arrives_within{30};
  const auto until =
      std::chrono::floor<std::chrono::milliseconds>(scope.host.now().wall + verb_arrives_within);
  const boost::json::value decision{
      {"forward", false},
      {"reason", verb.reason.empty() ? engine::cancelled_without_reason : verb.reason},
      {"verb_until_unix_ms", until.time_since_epoch().count()}};
  refuse_unrecorded(scope.host, scope.host.send({.tenant = job.tenant,
                                                 .id = key + "/decision",
                                                 .key = key,
                                                 .job = job.id,
                                                 .data = text::JsonText(text::text_of(decision)),
                                                 .by = job.id,
                                                 .is_of_dtm = true}));
}

/// The first decision counts, whether or not the transaction's step has seen it (Y3).
bool is_dtm_submitted(const Scope& scope, const std::string& tenant, const std::string& key) {
  constexpr std::size_t events_max = 10'000;  // above the branches that it may have
  const auto newest_first =
      scope.host.reader().events({.tenant = tenant, .key = key}, std::nullopt, events_max);
  std::string_view first;
  for (const storage::EventLine& event : newest_first) {
    if (event.damaged) throw engine::damage_of_event(event.id);
    const std::string_view data = event.data.view();
    const std::string_view forward = data.starts_with('{') ? text::child(data, "forward") : "";
    if (forward == "true" || forward == "false") first = forward;
  }
  return first == "true";
}

struct NamedStep {
  engine::JobDefinition job;
  engine::StepIndex index = 0;
};

/// The step that the verb names, in the job or in one of its bodies (B1).
std::optional<NamedStep> step_named(storage::Reader& reader, const engine::LoadedJob& loaded,
                                    const Verb& verb) {
  const auto found = runtime::find_step_by_path(reader, engine::fold(loaded), verb);
  const auto* place = std::get_if<runtime::StepPlace>(&found);
  if (place == nullptr) return std::nullopt;
  const auto owner = place->job == loaded.id ? std::optional(loaded) : reader.find(place->job);
  if (!owner) return std::nullopt;
  engine::JobDefinition job = engine::decode_definition(owner->definition);
  const auto step = engine::find_step(job, place->step);
  return step ? std::optional(NamedStep{std::move(job), *step}) : std::nullopt;
}

/// Stores the parts of a large output ahead of the verb (Z2).
Verb with_output_cut(const Scope& scope, const engine::LoadedJob& loaded, Verb verb) {
  // An imported job takes no output, and may name another tenant's job as its outermost one.
  if (!engine::is_large_value(verb.output.view()) || loaded.imported_at) return verb;
  const auto step = step_named(scope.host.reader(), loaded, verb);
  if (!step) return verb;
  const auto& around = step->job.enclosure;
  values::PartReader parts(scope.host.reader(), loaded.tenant);
  values::JobCutter cutter(scope.host.large_values(), parts, loaded.tenant,
                           around ? around->outermost : loaded.id);
  verb.output = cutter.cut_output(verb.output, step->job, step->index);
  if (!text::has_stand_in(verb.output.view())) {  // Such a step has no parts (Z7).
    verb.output =
        checked_json("output", verb.output.view(), scope.settings.limits.inline_output_max());
  }
  scope.host.store_pieces(cutter.take_pieces());
  return verb;
}

/// The outermost job would still read as succeeded, and show no trace of the undo (B1).
std::optional<engine::Refused> objection_to_undo(const engine::LoadedJob& job) try {
  const engine::JobDefinition definition = engine::decode_definition(job.definition);
  if (!definition.enclosure) return std::nullopt;
  const std::string outermost = engine::to_text(definition.enclosure->outermost);
  return engine::Refused{
      engine::Refused::Why::wrong_state,
      "job " + engine::to_text(job.id) + " runs a part of job " + outermost +
          " and cannot be undone alone; undo that job, or cancel it if it has not settled",
      {{"show_why", outermost}}};
} catch (const engine::UnreadableRecord&) {
  return std::nullopt;  // The engine answers for a damaged job.
}

engine::Verdict ask(const Scope& scope, const engine::LoadedJob& job, const Verb& verb) {
  if (verb.kind == Verb::Kind::undo) {
    if (auto refused = objection_to_undo(job)) return *std::move(refused);
  }
  if (auto refused = decide_for_dtm(scope, job, verb)) return *std::move(refused);
  if (auto problem = output_problem(scope, job, verb)) throw Refusal(*std::move(problem));
  return act_prepared(scope, {job.id},
                      verb.latest ? with_latest_workflow(scope, job, verb)
                                  : with_output_cut(scope, job, verb))
      .front();
}

engine::JobId first_id_of(const engine::LoadedJob& job) try {
  const engine::JobId first = engine::decode_definition(job.definition).first_id;
  return first == engine::JobId{} ? job.id : first;
} catch (const engine::UnreadableRecord&) {
  return job.id;  // A damaged job can still be deleted.
}

}  // namespace

std::optional<engine::Refused> decide_for_dtm(const Scope& scope, const engine::LoadedJob& job,
                                              const Verb& verb) {
  const bool turns_back = verb.kind == Verb::Kind::cancel || verb.kind == Verb::Kind::abandon;
  // Every transaction has such a key, so the other jobs need not be decoded.
  if (!turns_back || !engine::is_dtm_key(job.key)) return std::nullopt;
  engine::JobState state;
  try {
    state = engine::fold(job);
  } catch (const engine::UnreadableRecord&) {
    return std::nullopt;  // The engine answers for a damaged job.
  }
  if (!engine::is_dtm_two_phase(*state.definition) || state.settled || state.backward) {
    return std::nullopt;
  }
  engine::Decision trial = engine::verb_asked(state, verb);
  if (auto* refused = std::get_if<engine::Refused>(&trial)) return std::move(*refused);
  if (std::holds_alternative<engine::Ignored>(trial)) return std::nullopt;
  const std::string key = std::string(engine::dtm_key_prefix) + engine::to_text(job.id);
  decide_dtm_rollback(scope, job, verb, key);
  if (!is_dtm_submitted(scope, job.tenant, key)) return std::nullopt;
  return engine::Refused{.message = "job " + engine::to_text(job.id) + " " +
                                    std::string(engine::dtm_must_confirm)};
}

Problem problem_of(const runtime::Host& host, const engine::Refused& refused) {
  const auto problem = [&refused](int status, std::string code) {
    return Problem{.status = status,
                   .code = std::move(code),
                   .detail = with_commands(refused.message, refused.hints),
                   .hints = requests_of(refused.hints)};
  };
  switch (refused.why) {
    case engine::Refused::Why::not_found:
      return problem(404, "not_found");
    case engine::Refused::Why::wrong_state:
    case engine::Refused::Why::already_rerun:
      return problem(409, "wrong_state");
    case engine::Refused::Why::cleanup_has_run:
      return problem(409, "cleanup_has_run");
    case engine::Refused::Why::invalid:
      return problem(422, "invalid");
    case engine::Refused::Why::request_taken:
      return problem(409, "request_id_taken");
    case engine::Refused::Why::discarded:
      return problem(409, "discarded");
    case engine::Refused::Why::not_stored:
      return not_stored(host, refused.message);
    case engine::Refused::Why::ending:
      return problem(503, "ending");
    case engine::Refused::Why::unsure:
    case engine::Refused::Why::held_elsewhere:
      return problem(503, "unsure");
    case engine::Refused::Why::unreadable:
      return problem(500, "record_unreadable");
  }
  return problem(500, "refused");
}

std::optional<Problem> output_problem(const Scope& scope, const engine::LoadedJob& loaded,
                                      const Verb& verb) {
  if (verb.output.empty()) return std::nullopt;
  const auto step = step_named(scope.host.reader(), loaded, verb);
  if (!step) return std::nullopt;  // the host says so
  const auto catalogue = scope.host.catalogue();
  const engine::StepType* type = catalogue->find(step->job.steps[step->index].type);
  if (type == nullptr || type->output_schema.empty()) return std::nullopt;
  auto value = text::value_of(verb.output.view());
  auto verdict = text::check_and_complete(value, type->output_schema, {.pointer = "/output"});
  if (verdict.problems.empty()) return std::nullopt;
  for (text::Problem& problem : verdict.problems) {
    problem.message +=
        " (the output of " + type->name + "; see: GET /v1/step-types/" + type->name + ")";
  }
  return job_refused(std::move(verdict.problems));
}

/// The commit decides that, so it is read from the record. In doubt, the operator is warned.
bool has_new_keys(const Scope& scope, engine::JobId rerun) try {
  const auto job = engine::unless_damaged(scope.host.reader().find(rerun));
  if (!job) return true;
  const engine::JobDefinition definition = engine::decode_definition(job->definition);
  return definition.key_root.empty() && !engine::undone_job(definition) && !is_resumed(definition);
} catch (const storage::StoreError&) {
  return true;
}

std::vector<bool> have_new_keys(const Scope& scope, const std::vector<engine::Verdict>& reruns) {
  std::vector<bool> found(reruns.size(), true);
  try {
    scope.host.reader().read_each(reruns.size(), [&](std::size_t at) {
      const auto* accepted = std::get_if<engine::Accepted>(&reruns[at]);
      found[at] = accepted != nullptr && has_new_keys(scope, accepted->job);
    });
  } catch (const storage::StoreError&) {
    return found;
  }
  return found;
}

std::string actor_of(const Scope& scope, const std::optional<std::string>& parameter) {
  std::string actor = parameter.value_or("");
  const std::size_t bytes_max = scope.settings.limits.name_bytes_max;
  if (actor.size() > bytes_max) {
    refuse(400, "bad_parameter",
           "the parameter actor has more than " + std::to_string(bytes_max) + " bytes");
  }
  return actor;
}

/// The verb is the last word of the operation's path.
api::VerbAnswer act_on_job(const Scope& scope, const api::ActOnJobRequest& request) {
  const std::string_view path = request.operation.path;
  const auto kind = engine::parse_verb(path.substr(path.rfind(':') + 1));
  if (!kind) throw std::logic_error("the path of " + request.operation.id + " ends with no verb");
  return act_on_job(scope, request, verb_in(scope, request.body, *kind));
}

api::VerbAnswer act_on_job(const Scope& scope, const api::Target& request, const Verb& verb) {
  const engine::LoadedJob job = find_job(scope, request);
  require_priority_within_quota(scope, job.tenant, verb.priority);
  engine::Verdict verdict = ask(scope, job, verb);
  if (auto* refused = std::get_if<engine::Refused>(&verdict)) {
    const auto awaited =
        std::ranges::find_if(job.mail.permits, engine::is_waiting, &engine::Permit::state);
    if (verb.kind == Verb::Kind::retry && awaited != job.mail.permits.end()) {
      const std::string awaits =
          awaited->slot == engine::order_slot
              ? "job of an earlier message"
              : std::string(kind_name(awaited->owner.kind)) + " " + awaited->owner.name;
      refused->message += "; it waits for the " + awaits + ", which a retry does not bypass";
    }
    throw Refusal(problem_of(scope.host, *refused));
  }
  const auto& [made, changed] = std::get<engine::Accepted>(verdict);
  api::VerbAnswer answer{.id = engine::to_text(job.id),
                         .verb = std::string(engine::name_of(verb.kind)),
                         .request_id = verb.request_id,
                         .changed = changed};
  if (made != engine::JobId{}) answer.job = engine::to_text(made);
  if (verb.kind != Verb::Kind::rerun) return answer;
  answer.new_keys = has_new_keys(scope, made);
  if (answer.new_keys == true) {
    std::tie(answer.repeats, answer.repeats_more) =
        repeated_effects(scope.host.reader(), job, verb.step);
  }
  return answer;
}

/// Once only: with the job goes every trace of what was asked of it.
api::Removed remove_job(const Scope& scope, const api::RemoveJobRequest& request) {
  Verb verb;
  verb.kind = Verb::Kind::remove;
  verb.actor = actor_of(scope, request.actor);
  const engine::LoadedJob job = find_job(scope, request);
  const engine::JobId id = job.id;
  if (JobFiles* files = scope.settings.job_files) files->claim_jobs(job.tenant, {first_id_of(job)});
  const engine::Verdict verdict = scope.host.act(id, verb);
  if (const auto* refused = std::get_if<engine::Refused>(&verdict)) {
    throw Refusal(problem_of(scope.host, *refused));
  }
  scope.settings.note("job deleted job=" + engine::to_text(id) + " tenant=" + request.tenant +
                      " actor=" + in_quotes(verb.actor));
  return {.id = engine::to_text(id)};
}

}  // namespace stepd::http
