#include <algorithm>
#include <charconv>
#include <memory>
#include <utility>
#include <variant>

#include "base/http/text.hpp"
#include "base/time/span.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/runtime/postings/letter_replay.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/instant_or_date.hpp"
#include "host/features/jobs/reruns/prepared_reruns.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/jobs/verb_body.hpp"
#include "host/features/jobs/verbs_of_jobs.hpp"
#include "host/features/messages/letter_fields.hpp"
#include "host/features/messages/subscription_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

storage::LetterLine find_letter(const Scope& scope, const api::Target& request) {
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
  if (!job || engine::damage_of(*job)) return std::nullopt;
  const engine::JobDefinition definition = engine::decode_definition(job->definition);
  const auto& link = definition.message;
  const bool is_instance = link && (link->instance || link->is_function_instance || link->request);
  return is_instance || engine::is_written_off(definition) ? std::nullopt : letter.job;
}

/// Once for each request id, as any rerun.
engine::JobId rerun(const Scope& scope, engine::JobId job, const engine::Verb& verb) {
  const engine::Verdict verdict = act_prepared(scope, {job}, verb, RerunOf::dead_letter).front();
  if (const auto* refused = std::get_if<engine::Refused>(&verdict)) {
    throw Refusal(problem_of(scope.host, *refused));
  }
  return std::get<engine::Accepted>(verdict).job;
}

engine::LetterAsked discard_of(const storage::LetterLine& letter, const std::string& tenant) {
  engine::LetterAsked asked = runtime::replay_of(letter, tenant);
  asked.forget = true;
  return asked;
}

/// Logs what the host has recorded, and returns whether the letter is dead once more.
bool note_answer(const Scope& scope, const engine::LetterAsked& letter,
                 const runtime::EventAnswer& answer, const std::string& asked_by) {
  refuse_unrecorded(scope.host, answer);
  scope.settings.note(std::string(letter.forget ? "letter discarded" : "letter replayed") +
                      " letter=" + std::to_string(letter.letter.value) +
                      " tenant=" + letter.tenant + " subscriber=" + in_quotes(letter.subscriber) +
                      " message=" + in_quotes(letter.message.id) + asked_by);
  const auto* delivered = std::get_if<runtime::MessageAccepted>(&answer);
  return delivered != nullptr && delivered->dead > 0;
}

/// What a replay has come to.
struct Replayed {
  std::optional<engine::JobId> job{};  // This is the rerun; a new delivery names no job.
  bool dead = false;
  bool new_keys = false;
};

Replayed replayed_as(const Scope& scope, engine::JobId job) {
  return {.job = job, .new_keys = has_new_keys(scope, job)};
}

api::LetterAnswer answer_about(const storage::LetterLine& letter, std::string verb,
                               const Replayed& result) {
  return {.number = letter.number.value,
          .message = letter.message.id,
          .subscriber = letter.subscriber,
          .verb = std::move(verb),
          .job = maybe_text(result.job),
          .dead = result.dead,
          .new_keys = result.new_keys};
}

/// A new delivery uses the subscription as it is now (V4).
std::optional<engine::JobId> job_to_rerun(const Scope& scope, const storage::LetterLine& letter,
                                          const engine::Verb& verb) {
  return verb.latest ? std::nullopt : job_to_rerun(scope.host.reader(), letter);
}

/// The letter counts any child job as having spent the keys. Its job knows better, while it is
/// kept.
bool are_keys_spent(const Scope& scope, const storage::LetterLine& letter) try {
  storage::Reader& reader = scope.host.reader();
  const auto id = letter.keys_spent ? job_to_rerun(reader, letter) : std::nullopt;
  const auto job = id ? reader.find(*id) : std::nullopt;
  if (!job) return letter.keys_spent;
  const auto prepared = prepare_replay(reader, engine::fold(*job), RerunOf::dead_letter);
  if (const auto* refused = std::get_if<engine::Refused>(&prepared)) {
    throw Refusal(problem_of(scope.host, *refused));
  }
  return !std::get<engine::PreparedRerun>(prepared).keeps_keys;
} catch (const engine::UnreadableRecord&) {
  return true;
}

engine::LetterAsked redelivery_of(const Scope& scope, const std::string& tenant,
                                  const storage::LetterLine& letter) {
  if (letter.message.damaged) {
    refuse(409, "not_possible", engine::damage_of_message(letter.message.id).what());
  }
  if (letter.message.body.empty()) {
    refuse(409, "not_possible",
           "the message of letter " + std::to_string(letter.number.value) +
               " was removed after its retention period; discard the letter, or publish the "
               "message again");
  }
  engine::LetterAsked asked = runtime::replay_of(letter, tenant);
  asked.keys_spent = are_keys_spent(scope, letter);
  // A send has no subscription that could route it again (I1).
  if (letter.message.to == letter.subscriber && letter.reason == storage::DeadReason::ended &&
      runtime::function_row(scope.host.reader(), {letter.subscriber})) {
    asked.recipient = recipient_of_send(scope, tenant, {.function = letter.subscriber});
  }
  engine::Subscription method =
      flow::method_of(tenant, {.type = letter.message.type, .to = letter.message.to});
  if (method.subscriber == letter.subscriber) asked.recipient = std::move(method);
  return asked;
}

Replayed redelivered(const Scope& scope, const engine::LetterAsked& asked,
                     const runtime::EventAnswer& answer, const engine::Verb& verb) {
  const bool dead =
      note_answer(scope, asked, answer,
                  " actor=" + in_quotes(verb.actor) + " reason=" + in_quotes(verb.reason));
  return {.dead = dead, .new_keys = !dead && !asked.forget && asked.keys_spent};
}

Replayed redeliver(const Scope& scope, const std::string& tenant, const storage::LetterLine& letter,
                   const engine::Verb& verb) {
  const engine::LetterAsked asked = redelivery_of(scope, tenant, letter);
  return redelivered(scope, asked, scope.host.see_to(asked), verb);
}

constexpr std::size_t letters_counted_max = 10'000;
constexpr std::size_t letters_replayed_max = 100'000;
/// A cancel leaves this error code in the letter, where it outlasts the job.
constexpr std::string_view cancelled_code = "cancelled";

/// Holds the letters that a bulk replay or discard has matched.
struct ReplaySelection {
  std::vector<engine::EventNumber> letters;
  bool is_carried_out = false;  // Otherwise the replay only reports the counts.
  bool skips_cancelled = true;
  std::size_t skipped = 0;
  bool discards = false;
};

/// Replays or discards letters in order, a few in each turn, and reports the result of each. It
/// stops early if the host accepts no more requests, the daemon stops or the client leaves.
class BulkReplay final : public Pending {
 public:
  BulkReplay(const Scope& scope, std::string tenant, engine::Verb verb, ReplaySelection selection)
      : scope_(scope),
        tenant_(std::move(tenant)),
        verb_(std::move(verb)),
        skips_cancelled_(selection.skips_cancelled),
        discards_(selection.discards),
        skipped_(selection.skipped),
        response_{.request_id = verb_.request_id,
                  .matched = selection.letters.size(),
                  .carried_out = selection.is_carried_out} {
    if (selection.is_carried_out) letters_ = std::move(selection.letters);
  }

  std::optional<Answer> poll(const Turn& turn) override {
    for (Plan& plan : plan_next_letters()) {
      if (is_host_refusing_) break;
      const engine::EventNumber number = letters_[next_++];
      std::visit([&](auto& each) { take(number, std::move(each)); }, plan);
    }
    rerun_queued();
    redeliver_queued();
    if (next_ < letters_.size() && !is_host_refusing_ && !turn.is_last) {
      turn.wake();
      return std::nullopt;
    }
    response_.skipped = skipped_;
    response_.left = letters_.size() - next_;
    return reply_of(response_);
  }

  [[nodiscard]] Lane lane() const override { return Lane::request; }

 private:
  struct Skipped {};
  using Plan = std::variant<Skipped, Problem, engine::JobId, engine::LetterAsked>;

  [[nodiscard]] Plan plan_letter(engine::EventNumber number) const try {
    const auto letter = scope_->host.reader().dead_letter(tenant_, number);
    if (!letter) refuse(404, "no_such_letter", "it has been replayed or discarded meanwhile");
    if (discards_) return discard_of(*letter, tenant_);
    if (skips_cancelled_ && letter->error.code == cancelled_code) return Skipped{};
    if (const auto job = job_to_rerun(*scope_, *letter, verb_)) return *job;
    return redelivery_of(*scope_, tenant_, *letter);
  } catch (const Refusal& refusal) {
    return refusal.problem;
  }

  [[nodiscard]] std::vector<Plan> plan_next_letters() const {
    constexpr std::size_t letters_per_turn = 256;
    constexpr std::size_t bytes_per_turn = std::size_t{4} << 20U;
    std::vector<Plan> plans(std::min(letters_.size() - next_, letters_per_turn));
    std::size_t bytes = 0;
    const auto plan = [&](std::size_t at) {
      plans[at] = plan_letter(letters_[next_ + at]);
      const auto* asked = std::get_if<engine::LetterAsked>(&plans[at]);
      if (asked != nullptr) bytes += asked->message.body.view().size();
    };
    plans.resize(scope_->host.reader().read_each(plans.size(), plan,
                                                 [&] { return bytes >= bytes_per_turn; }));
    return plans;
  }

  void take(engine::EventNumber number, Skipped /*skipped*/) {
    ++skipped_;
    report_unaccepted(number, cancelled_code, "skipped, because it was cancelled");
  }

  void take(engine::EventNumber number, const Problem& problem) { report_refused(number, problem); }

  /// Reruns and new deliveries take turns, so that older letters reach their queue first (Q16).
  void take(engine::EventNumber number, engine::JobId job) {
    redeliver_queued();
    jobs_.push_back(job);
    numbers_.push_back(number);
  }

  void take(engine::EventNumber /*number*/, engine::LetterAsked asked) {
    rerun_queued();
    redeliveries_.push_back(std::move(asked));
  }

  void redeliver_queued() {
    if (redeliveries_.empty()) return;
    const std::vector<engine::LetterAsked> letters = std::exchange(redeliveries_, {});
    const std::vector<runtime::EventAnswer> answers = scope_->host.see_to_each(letters);
    for (std::size_t at = 0; at < letters.size(); ++at) {
      try {
        report_accepted(letters[at].letter,
                        redelivered(*scope_, letters[at], answers.at(at), verb_));
      } catch (const Refusal& refusal) {
        report_refused(letters[at].letter, refusal.problem);
      }
    }
  }

  void rerun_queued() {
    if (jobs_.empty()) return;
    const auto verdicts =
        act_prepared(*scope_, std::exchange(jobs_, {}), verb_, RerunOf::dead_letter);
    const std::vector<bool> new_keys = have_new_keys(*scope_, verdicts);
    for (std::size_t at = 0; at < verdicts.size(); ++at) {
      if (const auto* refusal = std::get_if<engine::Refused>(&verdicts[at])) {
        report_refused(numbers_.at(at), problem_of(scope_->host, *refusal));
      } else {
        report_accepted(numbers_.at(at), {.job = std::get<engine::Accepted>(verdicts[at]).job,
                                          .new_keys = new_keys[at]});
      }
    }
    numbers_.clear();
  }

  void report_accepted(engine::EventNumber number, const Replayed& result) {
    ++response_.accepted.value;
    response_.letters.push_back({.number = number.value,
                                 .accepted = true,
                                 .job = maybe_text(result.job),
                                 .dead = result.dead,
                                 .new_keys = result.new_keys});
  }

  void report_refused(engine::EventNumber number, const Problem& problem) {
    ++response_.refused.value;
    is_host_refusing_ = is_host_refusing_ || problem.status == 503 || problem.status == 507;
    report_unaccepted(number, problem.code, problem.detail);
  }

  void report_unaccepted(engine::EventNumber number, std::string_view code,
                         std::string_view detail) {
    response_.letters.push_back(
        {.number = number.value, .code = std::string(code), .detail = std::string(detail)});
  }

  const KeptScope scope_;
  const std::string tenant_;
  const engine::Verb verb_;
  const bool skips_cancelled_;
  const bool discards_;
  std::size_t skipped_;
  api::LettersReplayed response_;
  std::vector<engine::EventNumber> letters_;
  std::size_t next_ = 0;
  std::vector<engine::JobId> jobs_;           // to be rerun in one commit
  std::vector<engine::EventNumber> numbers_;  // their letters
  std::vector<engine::LetterAsked> redeliveries_;
  bool is_host_refusing_ = false;
};

/// Holds the two ends of a filter's period as they were written; an open end is empty.
struct WrittenPeriod {
  std::string since;
  std::string until;
};

/// The list and the bulk replay take a period alike. `reject(name, sentence)` throws.
void set_period(storage::DeadLetterFilter& filter, const WrittenPeriod& period,
                engine::TimePoint now, const auto& reject) {
  const auto time_of = [&](const std::string& name,
                           const std::string& value) -> std::optional<engine::TimePoint> {
    if (value.empty()) return std::nullopt;
    const auto span = text::parse_span(value);
    const auto time = span ? now - *span : instant_or_date(value);
    if (!time) {
      reject(name, "is " + in_quotes(value) +
                       ", not a duration such as 2h, a date such as 2030-12-31 or a time with its "
                       "zone such as 2030-12-31T08:00:00Z");
    }
    return time;
  };
  filter.since = time_of("since", period.since);
  filter.until = time_of("until", period.until);
  if (filter.until && filter.until < filter.since) {
    reject("until", "lies before since; a duration counts back from now");
  }
}

storage::DeadLetterFilter dead_letter_filter_in(const auto& body, const std::string& tenant,
                                                engine::TimePoint now) {
  // An empty value, as an unset shell variable leaves it, must not select all letters.
  const auto given = [](const std::string& name, const std::optional<std::string>& value) {
    if (value == "") invalid("wrong_value", "/" + name, "is empty: give a value, or omit it");
    return checked_text(name, value, engine::message_limits::body_bytes_max);
  };
  storage::DeadLetterFilter filter{.tenant = tenant,
                                   .subscriber = given("subscriber", body.subscriber),
                                   .type = given("type", body.type),
                                   .correlation = given("correlation", body.correlation),
                                   .early = body.early,
                                   .error = given("error", body.error)};
  const WrittenPeriod period{given("since", body.since), given("until", body.until)};
  set_period(filter, period, now, [](const std::string& name, const std::string& fact) {
    invalid("wrong_value", "/" + name, fact);
  });
  return filter;
}

std::size_t count_cancelled(storage::Survey& survey, storage::DeadLetterFilter filter) {
  if (!filter.error.empty() && filter.error != cancelled_code) return 0;
  filter.error = cancelled_code;
  return survey.dead_letter_numbers(filter, {}, letters_replayed_max).size();
}

/// Selects the matching letters, oldest first. `done` is "replayed" or "discarded".
ReplaySelection select_letters(storage::Survey& survey, const storage::DeadLetterFilter& filter,
                               std::optional<std::int64_t> expected, const std::string& done) {
  auto numbers = survey.dead_letter_numbers(filter, {}, letters_replayed_max + 1);
  if (numbers.size() > letters_replayed_max) {
    refuse(422, "too_many_letters",
           "more than " + std::to_string(letters_replayed_max) +
               " dead letters match: narrow the filter, for example to a period");
  }
  if (expected && std::cmp_not_equal(numbers.size(), *expected)) {
    refuse(409, "count_differs",
           "the number of matching dead letters is " + std::to_string(numbers.size()) + ", not " +
               std::to_string(*expected) + "; nothing was " + done +
               ": ask again with the new count");
  }
  std::ranges::reverse(numbers);
  return {.letters = std::move(numbers), .is_carried_out = expected.has_value()};
}

}  // namespace

api::DeadLetterPage list_dead_letters(const Scope& scope,
                                      const api::ListDeadLettersRequest& request) {
  storage::Survey& survey = *scope.settings.survey;
  storage::DeadLetterFilter filter{.subscriber = request.subscriber.value_or(""),
                                   .type = request.type.value_or(""),
                                   .correlation = request.correlation.value_or(""),
                                   .early = request.early,
                                   .error = request.error.value_or("")};
  set_period(filter, {request.since.value_or(""), request.until.value_or("")},
             scope.host.now().wall, [](const std::string& name, const std::string& fact) {
               refuse(400, "bad_parameter", "the parameter " + name + " " + fact);
             });
  std::vector<std::pair<engine::EventNumber, std::string>> found;  // with their tenants
  std::size_t total = 0;
  for (const std::string& tenant : tenants_of(scope, request, request.all_tenants)) {
    filter.tenant = tenant;
    for (const auto number :
         survey.dead_letter_numbers(filter, before_in(request), request.limit + 1)) {
      found.emplace_back(number, tenant);
    }
    if (total > letters_counted_max) continue;
    total += survey.dead_letter_numbers(filter, {}, letters_counted_max + 1 - total).size();
  }
  std::ranges::sort(found, std::ranges::greater{});
  api::DeadLetterPage page{.total = std::min(total, letters_counted_max),
                           .complete = total <= letters_counted_max};
  if (cut_to(request.limit, found)) page.next = found.back().first.value;
  storage::Reader& reader = scope.host.reader();
  page.letters = read_items<api::Letter>(reader, found.size(), [&](std::size_t at) {
    const auto& [number, tenant] = found[at];
    const auto letter = reader.dead_letter(tenant, number);
    return letter ? std::optional(letter_fields(tenant, *letter)) : std::nullopt;
  });
  return page;
}

Eventual<api::LettersReplayed> replay_letters(const Scope& scope,
                                              const api::ReplayLettersRequest& request) {
  const engine::Verb verb = verb_in(scope, request.body, engine::Verb::Kind::rerun);
  storage::Survey& survey = *scope.settings.survey;
  const auto filter = dead_letter_filter_in(request.body, request.tenant, scope.host.now().wall);
  ReplaySelection selection = select_letters(survey, filter, request.body.expect, "replayed");
  selection.skips_cancelled = request.body.even_if_cancelled != true;
  if (!selection.is_carried_out && selection.skips_cancelled)
    selection.skipped = count_cancelled(survey, filter);
  return Eventual<api::LettersReplayed>(
      Later{std::make_shared<BulkReplay>(scope, request.tenant, verb, std::move(selection))});
}

Eventual<api::LettersReplayed> discard_letters(const Scope& scope,
                                               const api::DiscardLettersRequest& request) {
  const engine::Verb verb = verb_in(scope, request.body, engine::Verb::Kind::cancel);
  const auto filter = dead_letter_filter_in(request.body, request.tenant, scope.host.now().wall);
  ReplaySelection selection =
      select_letters(*scope.settings.survey, filter, request.body.expect, "discarded");
  selection.discards = true;
  return Eventual<api::LettersReplayed>(
      Later{std::make_shared<BulkReplay>(scope, request.tenant, verb, std::move(selection))});
}

api::LetterAnswer replay_letter(const Scope& scope, const api::ReplayLetterRequest& request) {
  const engine::Verb verb = verb_in(scope, request.body, engine::Verb::Kind::rerun);
  const storage::LetterLine letter = find_letter(scope, request);
  const auto job = job_to_rerun(scope, letter, verb);
  const Replayed result = job ? replayed_as(scope, rerun(scope, *job, verb))
                              : redeliver(scope, request.tenant, letter, verb);
  return answer_about(letter, "replay", result);
}

api::LetterAnswer discard_letter(const Scope& scope, const api::DiscardLetterRequest& request) {
  const std::string actor = actor_of(scope, request.actor);
  const storage::LetterLine letter = find_letter(scope, request);
  const engine::LetterAsked asked = discard_of(letter, request.tenant);
  note_answer(scope, asked, scope.host.see_to(asked),
              " actor=" + in_quotes(actor) +
                  (request.reason ? " reason=" + in_quotes(*request.reason) : ""));
  return answer_about(letter, "discard", {});
}

}  // namespace stepd::http
