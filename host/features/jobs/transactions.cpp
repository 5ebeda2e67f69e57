#include <chrono>

#include "base/http/text.hpp"
#include "base/time/span.hpp"
#include "host/core/rules/dtm_verbs.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/job_wait.hpp"
#include "host/features/jobs/verb_body.hpp"
#include "host/features/jobs/verbs_of_jobs.hpp"
#include "host/features/json_body.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

engine::Duration wait_in(const JsonBody& body) {
  constexpr std::chrono::seconds longest{60};
  const std::string text = body.name("wait");
  if (text.empty()) return engine::Duration::zero();
  const auto span = text::parse_span(text);
  if (span && *span <= longest) return *span;
  invalid("out_of_range", "/wait", "must be a duration of up to 60 s, such as \"5s\"");
}

Reply checked(engine::JobId id, const std::optional<engine::JobState>& job) {
  if (!job) refuse(404, "not_found", "job " + engine::to_text(id) + " has been removed");
  return reply_of(api::JobChecked{.id = engine::to_text(id),
                                  .state = std::string(engine::name_of(engine::word_of(*job)))});
}

bool is_decided(const engine::JobState& job) { return !engine::is_prepared(job); }

Reply undecided(engine::JobId id) { return reply_of(api::JobTold{engine::to_text(id)}, 202); }

/// The submit of one of DTM's messages counts without a check-back (Y3).
bool can_ask_database(const Scope& scope, const Request& request) {
  const auto loaded = scope.host.reader().find(job_id_in(request));
  if (!loaded || loaded->tenant != request.tenant) return true;
  const engine::JobDefinition job = engine::decode_definition(loaded->definition);
  return !job.transaction || !engine::is_dtm_transaction(job);
}

[[noreturn]] void refuse_discarded(engine::JobId id) {
  refuse(409, "discarded",
         "job " + engine::to_text(id) +
             " was discarded, because its database has no committed row for it: the transaction, "
             "or a savepoint around the row, was rolled back; prepare a new job");
}

}  // namespace

/// A submit makes stepd ask the database, unless the client saw the row commit (P3).
Answer submit_transaction(const Scope& scope, Request& request) {
  constexpr std::chrono::seconds answer_wait{3};  // the clients wait for 5 s
  const JsonBody body = json_body_of(scope, request, engine::transaction_output_bytes_max);
  engine::Verb verb = verb_in(scope, body, engine::Verb::Kind::submit);
  verb.asks_database = body.member("verified") != "true" && can_ask_database(scope, request);
  const engine::JobId id = job_id_in(request);
  if (body.member("confirm") == "false") {
    scope.host.tell(id, verb, request.tenant);
    return undecided(id);
  }
  Reply accepted = reply_of(act_on_job(scope, request, verb));
  if (!verb.asks_database) return accepted;
  const auto answer = [id, reply = std::move(accepted)](
                          const Scope&, const std::optional<engine::JobState>& job) {
    if (job && job->settled == engine::SettledState::discarded) refuse_discarded(id);
    return job && is_decided(*job) ? reply : undecided(id);
  };
  return after_job(scope, {.job = id, .longest = answer_wait, .is_as_wanted = is_decided}, answer);
}

/// Has its database asked now, and answers once that has said something, or the wait is over.
Answer check_job(const Scope& scope, Request& request) {
  const engine::Duration wait = wait_in(json_body_of(scope, request));
  const engine::JobId id = find_job(scope, request).id;
  engine::Verb verb{.kind = engine::Verb::Kind::check, .request_id = fresh_id()};
  const engine::Verdict verdict = scope.host.act(id, verb);
  if (const auto* refused = std::get_if<engine::Refused>(&verdict)) {
    throw Refusal(problem_of(scope.host, *refused));
  }
  return after_job(
      scope, {.job = id, .longest = wait, .is_as_wanted = is_decided},
      [id](const Scope&, const std::optional<engine::JobState>& job) { return checked(id, job); });
}

}  // namespace stepd::http
