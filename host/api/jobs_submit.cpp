#include <map>
#include <memory>
#include <utility>
#include <variant>

#include "host/api/job_offer.hpp"
#include "host/api/posting.hpp"
#include "host/api/routes.hpp"
#include "host/http/json_writer.hpp"
#include "host/model/names.hpp"
#include "host/rules/why.hpp"

namespace stepd::http {
namespace {

Rules rules_of(const Scope& scope, Request& request) {
  const bool strict = request.query.truth("strict").value_or(false);
  return {scope, request.tenant, scope.host.catalogue(), strict};
}

struct Accepted {
  engine::JobId id;
  bool existing = false;
};

bool names_discarded(runtime::Host& host, const runtime::SubmitAnswer& answer) {
  const auto* existing = std::get_if<runtime::JobExists>(&answer);
  const auto known = existing ? host.reader().find(existing->id) : std::nullopt;
  return known && known->head.word == engine::JobWord::discarded;
}

/// One answer for each, in order. The key of a job is free as soon as that is discarded, which may
/// come about together with a submit: that one is offered again (P11).
std::vector<runtime::SubmitAnswer> submit_all(runtime::Host& host,
                                              std::vector<runtime::JobOffer> offers) {
  constexpr int times_max = 5;  // others are after the key, too
  std::map<std::size_t, runtime::JobOffer> in_transaction;
  for (std::size_t place = 0; place < offers.size(); ++place) {
    const runtime::JobOffer& offer = offers[place];
    if (offer.key && offer.definition->transaction) in_transaction.emplace(place, offer);
  }
  std::vector<runtime::SubmitAnswer> answers = host.submit(std::move(offers));
  for (const auto& [place, offer] : in_transaction) {
    for (int time = 1; time < times_max && names_discarded(host, answers[place]); ++time) {
      answers[place] = host.submit({offer}).front();
    }
  }
  return answers;
}

/// What the application needs to put into its transaction, and whether it still has to (P3, P11).
void write_transaction(JsonWriter& json, runtime::Host& host, const Accepted& accepted) {
  std::string_view state = engine::name_of(engine::JobWord::prepared);
  const auto known = accepted.existing ? host.reader().find(accepted.id) : std::nullopt;
  if (known) state = engine::name_of(engine::word_of(engine::fold(*known), known->head));
  const bool is_gone = accepted.existing && !known;  // one that is discarded names no key
  json.member_or_null("state", is_gone ? std::string_view{} : state);
  const engine::CallRequest call{.id = {accepted.id, 0},
                                 .step = std::string(engine::transaction_step),
                                 .store = host.store_of(accepted.id)};
  json.member("execute_key", engine::idempotency_key(call, engine::Phase::execute));
}
using Verdict = std::variant<Accepted, Problem>;

/// What the host said, in the words of HTTP.
class VerdictOf {
 public:
  explicit VerdictOf(runtime::Host& host) : host_(host) {}

  Verdict operator()(const runtime::JobAccepted& answer) const { return Accepted{answer.id}; }
  Verdict operator()(const runtime::JobExists& answer) const { return Accepted{answer.id, true}; }
  Verdict operator()(const runtime::KeyTaken& answer) const {
    std::string id = engine::to_text(answer.id);
    return Problem{.status = 409,
                   .code = "key_taken",
                   .detail = "the key names job " + id +
                             " already, which was submitted with other content: use another key",
                   .id = std::move(id)};
  }
  Verdict operator()(const runtime::NotStored& answer) const {
    return not_stored(host_, answer.message);
  }
  Verdict operator()(const runtime::NotStorable& answer) const {
    return Problem{.status = 422, .code = "not_storable", .detail = answer.message};
  }
  Verdict operator()(const runtime::StoreUnsure& answer) const {
    return Problem{.status = 503, .code = "unsure", .detail = answer.message};
  }

 private:
  runtime::Host& host_;
};

/// `status` heads the answer to a line of a batch; alone, the reply has it.
void write_accepted(JsonWriter& json, runtime::Host& host, const Accepted& accepted,
                    const Judged& judged, std::optional<int> status) {
  json.begin_object();
  if (status) json.member("status", *status);
  json.member("id", engine::to_text(accepted.id));
  json.member("existing", accepted.existing);
  json.key("warnings");
  write_problems(json, judged.warnings);
  if (judged.in_transaction) write_transaction(json, host, accepted);
  json.end_object();
}

int status_of(const Accepted& accepted) { return accepted.existing ? 200 : 201; }

/// The lines of a batch, handed to the host many at a time: one commit carries them all.
class Batch {
 public:
  explicit Batch(const Rules& rules) : rules_(rules) {}

  void add(const BodyLines::Line& line) {
    if (line.too_long) {
      judged_.push_back({too_long()});
    } else {
      judged_.push_back(judge(line.text, rules_));
    }
    constexpr std::size_t jobs_at_once = 256;
    if (judged_.size() == jobs_at_once) submit();
  }

  /// The answer that stands for all further lines.
  void give_up(const Problem& problem) {
    submit();
    answers_ += to_json(problem);
    answers_ += '\n';
  }

  /// Of the lines that have been submitted: all but the last few.
  [[nodiscard]] std::size_t answers_bytes() const { return answers_.size(); }

  std::string answers() {
    submit();
    return std::move(answers_);
  }

 private:
  [[nodiscard]] Problem too_long() const {
    return {.status = 413,
            .code = "job_too_large",
            .detail = "the line has more than " +
                      std::to_string(rules_.scope.settings.job_bytes_max) + " bytes"};
  }

  void submit() {
    std::vector<runtime::JobOffer> offers;
    offers.reserve(judged_.size());
    for (Judged& judged : judged_) {
      if (auto* offer = std::get_if<runtime::JobOffer>(&judged.result)) {
        offers.push_back(std::move(*offer));
      }
    }
    std::vector<runtime::SubmitAnswer> told;
    if (!offers.empty()) told = submit_all(rules_.scope.host, std::move(offers));
    std::size_t next = 0;
    for (const Judged& judged : judged_) {
      if (const auto* problem = std::get_if<Problem>(&judged.result)) {
        answer(*problem, judged);
      } else if (const auto* first = std::get_if<runtime::JobExists>(&judged.result)) {
        answer(Accepted{first->id, true}, judged);
      } else {
        answer(std::visit(VerdictOf(rules_.scope.host), told.at(next++)), judged);
      }
    }
    judged_.clear();
  }

  void answer(const Verdict& verdict, const Judged& judged) {
    if (const auto* accepted = std::get_if<Accepted>(&verdict)) {
      std::string line;
      JsonWriter json(line);
      write_accepted(json, rules_.scope.host, *accepted, judged, status_of(*accepted));
      answers_ += line;
    } else {
      answers_ += to_json(std::get<Problem>(verdict));
    }
    answers_ += '\n';
  }

  const Rules& rules_;
  std::vector<Judged> judged_;
  std::string answers_;
};

bool is_blank(std::string_view line) {
  return line.find_first_not_of(" \t") == std::string_view::npos;
}

/// Reads and submits the lines. What is wrong with the body as a whole, once some of its lines have
/// been taken, is told in their place: the answers so far must not be lost.
void take_lines(Batch& batch, Body& body, const ApiSettings& settings) {
  BodyLines lines(body, static_cast<std::size_t>(settings.job_bytes_max));
  std::size_t jobs = 0;
  try {
    while (const auto line = lines.next()) {
      if (!line->too_long && is_blank(line->text)) continue;
      if (jobs == settings.batch_jobs_max) {
        refuse(413, "batch_too_large",
               "this line and those after it were not taken: a batch has at most " +
                   std::to_string(settings.batch_jobs_max) + " jobs");
      }
      if (batch.answers_bytes() > settings.batch_answers_bytes_max) {
        refuse(413, "batch_too_large",
               "this line and those after it were not taken: the answers to the lines before have "
               "more than " +
                   std::to_string(settings.batch_answers_bytes_max) +
                   " bytes; fix the errors they report, or send fewer lines at a time");
      }
      batch.add(*line);
      ++jobs;
    }
  } catch (const Refusal& refusal) {
    batch.give_up(refusal.problem);
  }
}

}  // namespace

Answer submit_job(const Scope& scope, Request& request) {
  const Rules rules = rules_of(scope, request);
  Judged judged = judge(request.body.all(scope.settings.job_bytes_max), rules);
  if (auto* problem = std::get_if<Problem>(&judged.result)) return reply_to(*problem);
  runtime::SubmitAnswer told;
  if (auto* offer = std::get_if<runtime::JobOffer>(&judged.result)) {
    std::vector<runtime::JobOffer> offers;
    offers.push_back(std::move(*offer));
    told = std::move(submit_all(scope.host, std::move(offers)).at(0));
  } else {
    told = std::get<runtime::JobExists>(judged.result);
  }
  const Verdict verdict = std::visit(VerdictOf(scope.host), told);
  if (const auto* problem = std::get_if<Problem>(&verdict)) return reply_to(*problem);
  const Accepted& accepted = std::get<Accepted>(verdict);
  Reply reply{.status = status_of(accepted)};
  JsonWriter json(reply.body);
  write_accepted(json, scope.host, accepted, judged, std::nullopt);
  reply.fields = "Location: /v1/jobs/" + engine::to_text(accepted.id) + "\r\n";
  return reply;
}

Answer submit_batch(const Scope& scope, Request& request) {
  const Rules rules = rules_of(scope, request);
  request.body.limit(scope.settings.batch_bytes_max);
  Batch batch(rules);
  take_lines(batch, request.body, scope.settings);
  return Reply{.body = batch.answers(), .content_type = "application/x-ndjson"};
}

}  // namespace stepd::http
