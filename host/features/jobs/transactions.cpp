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

engine::Duration wait_in(const Scope& scope, const api::CheckJob& body) {
  constexpr std::chrono::seconds longest{60};
  const std::string text = checked_name(scope, "wait", body.wait);
  if (text.empty()) return engine::Duration::zero();
  const auto span = text::parse_span(text);
  if (span && *span <= longest) return *span;
  invalid("out_of_range", "/wait", "must be a duration of up to 60 s, such as \"5s\"");
}

using TransactionAnswer = api::WithStatus<std::variant<api::VerbAnswer, api::JobTold>>;

bool is_decided(const engine::JobState& job) { return !engine::is_prepared(job); }

TransactionAnswer undecided(engine::JobId id) { return {202, api::JobTold{engine::to_text(id)}}; }

/// The submit of one of DTM's messages counts without a check-back (Y3).
bool can_ask_database(const Scope& scope, const api::Target& request) {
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
Eventual<TransactionAnswer> submit_transaction(const Scope& scope,
                                               const api::SubmitTransactionRequest& request) {
  constexpr std::chrono::seconds answer_wait{3};  // the clients wait for 5 s
  const api::SubmitTransaction& body = request.body;
  engine::Verb verb = verb_in(scope, body, engine::Verb::Kind::submit);
  verb.asks_database = body.verified != true && can_ask_database(scope, request);
  const engine::JobId id = job_id_in(request);
  if (body.confirm == false) {
    scope.host.tell(id, verb, request.tenant);
    return undecided(id);
  }
  const TransactionAnswer accepted{200, act_on_job(scope, request, verb)};
  if (!verb.asks_database) return accepted;
  const auto answer = [id, accepted](const Scope&, const std::optional<engine::JobState>& job) {
    if (job && job->settled == engine::SettledState::discarded) refuse_discarded(id);
    return job && is_decided(*job) ? accepted : undecided(id);
  };
  return respond_after_job<TransactionAnswer>(
      scope, {.job = id, .longest = answer_wait, .is_as_wanted = is_decided}, answer);
}

/// Has its database asked now, and answers once that has said something, or the wait is over.
Eventual<api::JobChecked> check_job(const Scope& scope, const api::CheckJobRequest& request) {
  const engine::Duration wait = wait_in(scope, request.body);
  const engine::JobId id = find_job(scope, request).id;
  engine::Verb verb{.kind = engine::Verb::Kind::check, .request_id = fresh_id()};
  const engine::Verdict verdict = scope.host.act(id, verb);
  if (const auto* refused = std::get_if<engine::Refused>(&verdict)) {
    throw Refusal(problem_of(scope.host, *refused));
  }
  const auto answer = [id](const Scope&, const std::optional<engine::JobState>& job) {
    if (!job) refuse(404, "not_found", "job " + engine::to_text(id) + " has been removed");
    return api::JobChecked{.id = engine::to_text(id),
                           .state = std::string(engine::name_of(engine::word_of(*job)))};
  };
  return respond_after_job<api::JobChecked>(
      scope, {.job = id, .longest = wait, .is_as_wanted = is_decided}, answer);
}

}  // namespace stepd::http
