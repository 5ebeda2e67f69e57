#include <charconv>

#include "host/api/posting.hpp"
#include "host/api/render.hpp"
#include "host/api/render_messages.hpp"
#include "host/api/routes.hpp"
#include "host/api/verb_body.hpp"
#include "host/api/verbs_of_jobs.hpp"
#include "host/http/text.hpp"
#include "host/model/codec.hpp"

namespace stepd::http {
namespace {

storage::LetterLine find_letter(const Scope& scope, const Request& request) {
  const std::string& text = request.subject;
  engine::EventNumber number;
  const char* const end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), end, number.value);
  const bool is_number = read.ec == std::errc() && read.ptr == end;
  auto letter = is_number ? scope.host.reader().dead_letter(request.tenant, number) : std::nullopt;
  if (!letter) {
    refuse(404, "no_such_letter",
           "there is no dead letter " + (is_number ? text : in_quotes(text)) +
               "; it may have been replayed or discarded (see: GET /v1/dead-letters)");
  }
  return std::move(*letter);
}

/// The job that a consumer or a workflow has had for the letter: that runs again. A saga's instance
/// never does, and where the job has been removed the letter makes another one.
std::optional<engine::JobId> job_to_rerun(storage::Reader& reader,
                                          const storage::LetterLine& letter) {
  if (!letter.job) return std::nullopt;
  const auto job = reader.find(*letter.job);
  if (!job) return std::nullopt;
  const auto message = engine::decode_definition(job->definition).message;
  return message && message->instance ? std::nullopt : letter.job;
}

/// Once for each request id, as any rerun.
engine::JobId rerun(const Scope& scope, engine::JobId job, const engine::Verb& verb) {
  const engine::Verdict verdict = scope.host.act(job, verb);
  if (const auto* refused = std::get_if<engine::Refused>(&verdict)) {
    throw Refusal(problem_of(scope.host, *refused));
  }
  return std::get<engine::Accepted>(verdict).job;
}

engine::LetterAsked asked_of(const storage::LetterLine& letter, const std::string& tenant) {
  const storage::MessageLine& message = letter.message;
  return {.tenant = tenant,
          .letter = letter.number,
          .subscriber = letter.subscriber,
          .message = {.id = message.id,
                      .type = message.type,
                      .correlation = message.correlation,
                      .body = message.body,
                      .headers = message.headers},
          .keys_spent = letter.keys_spent};
}

/// Whether the letter is dead once more.
bool see_to(const Scope& scope, const engine::LetterAsked& letter, const std::string& asked_by) {
  const runtime::EventAnswer answer = scope.host.see_to(letter);
  refuse_unrecorded(scope.host, answer);
  scope.settings.note(std::string(letter.forget ? "letter discarded" : "letter replayed") +
                      " letter=" + std::to_string(letter.letter.value) +
                      " tenant=" + letter.tenant + " subscriber=" + in_quotes(letter.subscriber) +
                      " message=" + in_quotes(letter.message.id) + asked_by);
  const auto* delivered = std::get_if<runtime::MessageAccepted>(&answer);
  return delivered != nullptr && delivered->dead > 0;
}

Reply answer_about(const storage::LetterLine& letter, std::string_view verb,
                   const std::optional<engine::JobId>& job, bool dead) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("number", letter.number.value);
  json.member("subscriber", letter.subscriber);
  json.member("verb", verb);
  json.member("accepted", true);
  write_job_id(json, "job", job);
  json.member("dead", dead);
  json.end_object();
  return reply;
}

}  // namespace

Answer list_dead_letters(const Scope& scope, Request& request) {
  const std::size_t limit = request.query.limit();
  const storage::LetterFilter filter{.tenant = request.tenant,
                                     .subscriber = request.query.one("subscriber").value_or(""),
                                     .type = request.query.one("type").value_or("")};
  auto letters = scope.host.reader().dead_letters(filter, before_in(request.query), limit + 1);
  const bool more = cut_to(limit, letters);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_letters(json, letters);
  write_next_number(json, more ? std::optional(letters.back().number) : std::nullopt);
  json.end_object();
  return reply;
}

Answer replay_letter(const Scope& scope, Request& request) {
  const engine::Verb verb = verb_in(scope, json_body_of(scope, request), engine::Verb::Kind::rerun);
  const storage::LetterLine letter = find_letter(scope, request);
  // A new delivery uses the subscription as it is now (V4).
  if (const auto job = verb.latest ? std::nullopt : job_to_rerun(scope.host.reader(), letter)) {
    return answer_about(letter, "replay", rerun(scope, *job, verb), false);
  }
  if (letter.message.body.empty()) {
    refuse(409, "not_possible",
           "the message of letter " + request.subject +
               " was removed after its retention period; discard the letter, or publish the "
               "message again");
  }
  const bool dead = see_to(scope, asked_of(letter, request.tenant),
                           " actor=" + in_quotes(verb.actor) + " reason=" + in_quotes(verb.reason));
  return answer_about(letter, "replay", std::nullopt, dead);
}

Answer discard_letter(const Scope& scope, Request& request) {
  const std::string actor = actor_of(scope, request);
  const storage::LetterLine letter = find_letter(scope, request);
  engine::LetterAsked asked = asked_of(letter, request.tenant);
  asked.forget = true;
  see_to(scope, asked, " actor=" + in_quotes(actor));
  return answer_about(letter, "discard", std::nullopt, false);
}

}  // namespace stepd::http
