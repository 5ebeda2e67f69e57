#include <map>
#include <memory>
#include <mutex>
#include <utility>
#include <variant>

#include "base/json/json_writer.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/damage.hpp"
#include "host/features/job_wait.hpp"
#include "host/features/jobs/job_offer.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/routes.hpp"
#include "host/features/values/large_bodies.hpp"
#include "host/features/values/whole_answers.hpp"
#include "model/codec.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

Rules rules_of(const Scope& scope, const std::string& tenant, const Request& request) {
  const bool is_checked = request.head.field("X-Stepd-Checked") == "true";
  return {scope,
          tenant,
          scope.host.catalogue(),
          request.query.truth("strict").value_or(false),
          is_checked ? engine::Sender::knows_code : engine::Sender::any,
          true};
}

struct Accepted {
  engine::JobId id;
  bool existing = false;
};

void write_warnings(JsonWriter& json, const Judged& judged) {
  json.key("warnings");
  json.begin_array();
  for (const api::Remark& warning : remarks_of(judged.warnings)) api::write(json, warning);
  json.end_array();
}

/// What the application needs to put into its transaction (P3).
void write_transaction_terms(JsonWriter& json, const Scope& scope, engine::JobId job) {
  const engine::CallRequest call{.id = {job, 0},
                                 .step = std::string(engine::transaction_step),
                                 .store = scope.host.store_of(job)};
  json.member("execute_key", engine::idempotency_key(call, engine::Phase::execute));
  json.member("json_depth_max", scope.settings.limits.json_depth_max);
}

/// Whether the application still has to run its transaction (P11).
void write_transaction_state(JsonWriter& json, runtime::Host& host, const Accepted& accepted) {
  std::string_view state = engine::name_of(engine::JobWord::prepared);
  const auto known = accepted.existing ? host.reader().find(accepted.id) : std::nullopt;
  if (known) state = engine::name_of(engine::word_of(engine::fold(*known), known->head));
  const bool is_gone = accepted.existing && !known;  // one that is discarded names no key
  json.member_or_null("state", is_gone ? std::string_view{} : state);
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
void write_accepted(JsonWriter& json, const Scope& scope, const Accepted& accepted,
                    const Judged& judged, std::optional<int> status) {
  json.begin_object();
  if (status) json.member("status", *status);
  json.member("id", engine::to_text(accepted.id));
  json.member("existing", accepted.existing);
  write_warnings(json, judged);
  if (judged.in_transaction) {
    write_transaction_state(json, scope.host, accepted);
    write_transaction_terms(json, scope, accepted.id);
  }
  json.end_object();
}

int status_of(const Accepted& accepted) { return accepted.existing ? 200 : 201; }

Reply reply_for(const Accepted& accepted, const std::string& prefix) {
  return {.status = status_of(accepted),
          .fields = "Location: " + prefix + "/v1/jobs/" + engine::to_text(accepted.id) + "\r\n"};
}

/// The answers to a submit with `wait`. The job has been accepted, so none of them is an error.
class WaitAnswer {
 public:
  WaitAnswer(const Accepted& accepted, const Judged& judged, const Scope& scope)
      : accepted_(accepted), prefix_(scope.settings.public_url.prefix) {
    JsonWriter json(fields_);
    json.member("existing", accepted.existing);
    write_warnings(json, judged);
    if (judged.in_transaction) write_transaction_terms(json, scope, accepted.id);
  }

  [[nodiscard]] Reply with(const Scope& scope, const AwaitedJob& job) const {
    const WholeAnswers whole{scope.host.reader(), job.loaded.tenant};
    return whole(
        added_to(api::to_json(shown_job(job.state, engine::word_of(job.state, job.loaded.head),
                                        kin_of(scope.host.reader(), job.loaded, job.state),
                                        scope.settings.limits.output_bytes_max))));
  }

  [[nodiscard]] Reply without_job(bool is_removed) const {
    std::string object;
    JsonWriter json(object);
    json.begin_object();
    json.member("id", engine::to_text(accepted_.id));
    json.member("state", nullptr);
    json.member("removed", is_removed);
    json.end_object();
    return added_to(std::move(object));
  }

  /// Inside a catch block.
  [[nodiscard]] Reply despite_store(runtime::Host& host) const {
    try {
      return rethrow_telling_of_damage(host);
    } catch (const storage::StoreError&) {
      return without_job(false);
    } catch (const engine::UnreadableRecord&) {
      return without_job(false);
    }
  }

 private:
  [[nodiscard]] Reply added_to(std::string object) const {
    Reply reply = reply_for(accepted_, prefix_);
    reply.body = std::move(object);
    reply.body.back() = ',';
    reply.body += fields_;
    reply.body += '}';
    return reply;
  }

  Accepted accepted_;
  std::string prefix_;
  std::string fields_;  // those of a plain submit that a job does not have
};

/// One submit, from its offer to its commit and, if asked for, until the job has settled (J12).
class SingleSubmit final : public Pending {
 public:
  SingleSubmit(const Scope& scope, std::string tenant, Judged judged,
               std::optional<engine::Duration> wait)
      : scope_(scope), tenant_(std::move(tenant)), judged_(std::move(judged)), wait_(wait) {
    const auto* offer = std::get_if<runtime::JobOffer>(&judged_.result);
    may_store_pieces_ = offer != nullptr && offer->encoded.size() >= engine::large_value_bytes();
  }

  /// It waits for the commit even on the last turn: the host always answers.
  std::optional<Answer> poll(const Turn& turn) override {
    if (const auto* first = std::get_if<runtime::JobExists>(&judged_.result)) return answer(*first);
    if (offers_ == 0) offer(turn.wake);
    const std::optional<runtime::SubmitAnswer> told = outcome_->take();
    if (!told) return std::nullopt;
    if (!may_repeat_ || offers_ == offers_max ||
        !offer_again(scope_->host, std::get<runtime::JobOffer>(judged_.result), *told)) {
      return answer(*told);
    }
    offer(turn.wake);
    return std::nullopt;
  }

  /// After the commit, a transaction's job may be read and the audit entry is concluded.
  [[nodiscard]] Lane lane() const override {
    const bool is_audited = scope_->settings.audits_submits || scope_->caller.is_in_browser();
    if (may_store_pieces_) return Lane::request;
    if (offers_ == 0) return Lane::quick;
    return is_audited ? Lane::request : judged_.in_transaction ? Lane::update : Lane::quick;
  }

 private:
  class Outcome {
   public:
    void put(runtime::SubmitAnswer answer) {
      const std::scoped_lock lock(mutex_);
      answer_ = std::move(answer);
    }
    [[nodiscard]] std::optional<runtime::SubmitAnswer> take() {
      const std::scoped_lock lock(mutex_);
      return std::exchange(answer_, std::nullopt);
    }

   private:
    std::mutex mutex_;
    std::optional<runtime::SubmitAnswer> answer_;
  };

  void offer(const Waker& wake) {
    auto& own = std::get<runtime::JobOffer>(judged_.result);
    may_repeat_ = may_be_offered_again(own);
    ++offers_;
    // A second offer is rare, so the job is encoded again for it instead of being kept twice.
    std::string encoded = std::exchange(own.encoded, {});
    runtime::JobOffer sent = may_repeat_ ? runtime::JobOffer(own) : std::move(own);
    sent.encoded = encoded.empty() ? engine::encode(*sent.definition) : std::move(encoded);
    scope_->host.submit_then(std::move(sent),
                             [outcome = outcome_, wake](runtime::SubmitAnswer told) {
                               outcome->put(std::move(told));
                               wake();
                             });
  }

  [[nodiscard]] Answer answer(const runtime::SubmitAnswer& told) const {
    const Verdict verdict = std::visit(VerdictOf(scope_->host), told);
    if (const auto* problem = std::get_if<Problem>(&verdict)) return reply_to(*problem);
    const auto& accepted = std::get<Accepted>(verdict);
    if (wait_) return when_settled(accepted, *wait_);
    Reply reply = reply_for(accepted, scope_->settings.public_url.prefix);
    JsonWriter json(reply.body);
    write_accepted(json, *scope_, accepted, judged_, std::nullopt);
    return reply;
  }

  [[nodiscard]] Answer when_settled(const Accepted& accepted, engine::Duration longest) const {
    runtime::Host& host = scope_->host;
    // Shared by the two ways in which the wait may end.
    const auto reply = std::make_shared<const WaitAnswer>(accepted, judged_, *scope_);
    JobWait wait{.job = accepted.id, .longest = longest};
    if (judged_.in_transaction) {
      // A prepared job waits for its client, which needs this answer first.
      wait.is_as_wanted = [](const engine::JobState& job) {
        return job.settled || engine::is_prepared(job);
      };
    }
    const auto show = [reply, tenant = tenant_](const Scope& scope,
                                                const std::optional<AwaitedJob>& job) {
      // The id of a removed job may have been imported since, by any tenant.
      if (!job || job->loaded.tenant != tenant) return reply->without_job(true);
      if (!scope.access.still_admits(scope.caller)) return reply->without_job(false);  // (X7)
      return reply->with(scope, *job);
    };
    return ending_with([&] { return after_loading_job(*scope_, std::move(wait), show); },
                       {.recover = [reply, &host] { return reply->despite_store(host); }});
  }

  const KeptScope scope_;
  const std::string tenant_;
  Judged judged_;
  const std::optional<engine::Duration> wait_;
  const std::shared_ptr<Outcome> outcome_ = std::make_shared<Outcome>();  // with the host
  int offers_ = 0;
  bool may_repeat_ = false;
  bool may_store_pieces_ = false;  // An offer then blocks until they are committed (Z2).
};

/// The lines of a batch, handed to the host many at a time: one commit carries them all.
class Batch {
 public:
  explicit Batch(const Rules& rules) : rules_(rules) {}

  void add(const BodyLines::Line& line) {
    if (line.too_long) {
      judged_.push_back({too_long()});
    } else {
      judged_.push_back(within_quotas(rules_.scope, judge(line.text, rules_)));
    }
    constexpr std::size_t jobs_at_once = 256;
    constexpr std::size_t offered_bytes_max = std::size_t{4} << 20U;
    if (const auto* offer = std::get_if<runtime::JobOffer>(&judged_.back().result)) {
      offered_bytes_ += offer->encoded.size();
    }
    if (judged_.size() == jobs_at_once || offered_bytes_ >= offered_bytes_max) submit();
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
    rules_.workflows.forget();  // A long upload sees a new version soon after its apply.
    offered_bytes_ = 0;
  }

  void answer(const Verdict& verdict, const Judged& judged) {
    if (const auto* accepted = std::get_if<Accepted>(&verdict)) {
      std::string line;
      JsonWriter json(line);
      write_accepted(json, rules_.scope, *accepted, judged, status_of(*accepted));
      answers_ += line;
    } else {
      answers_ += to_json(std::get<Problem>(verdict));
    }
    answers_ += '\n';
  }

  const Rules& rules_;
  std::vector<Judged> judged_;
  std::size_t offered_bytes_ = 0;  // A short line may name a large workflow.
  std::string answers_;
};

bool is_blank(std::string_view line) {
  return line.find_first_not_of(" \t") == std::string_view::npos;
}

/// Reads and submits the lines as they arrive. What is wrong with the body as a whole, once some of
/// its lines have been taken, is told in their place: the answers so far must not be lost.
class BatchUpload final : public Pending {
 public:
  BatchUpload(const Scope& scope, Request& request)
      : scope_(scope),
        tenant_(request.tenant),
        rules_(rules_of(*scope_, tenant_, request)),
        lines_(scope, request, static_cast<std::size_t>(scope.settings.job_bytes_max)) {}

  std::optional<Answer> poll(const Turn& turn) override {
    try {
      while (const auto line = lines_.next(turn)) take(*line);
      if (!lines_.has_ended()) return std::nullopt;
    } catch (const Refusal& refusal) {
      batch_.give_up(refusal.problem);
    }
    return Reply{.body = batch_.answers(), .content_type = "application/x-ndjson"};
  }
  [[nodiscard]] Lane lane() const override { return Lane::request; }

 private:
  void take(const BodyLines::Line& line) {
    if (!line.too_long && is_blank(line.text)) return;
    const ApiSettings& settings = scope_->settings;
    if (jobs_ == settings.batch_jobs_max) {
      refuse(413, "batch_too_large",
             "this line and those after it were not taken: a batch has at most " +
                 std::to_string(settings.batch_jobs_max) + " jobs");
    }
    if (batch_.answers_bytes() > settings.batch_answers_bytes_max) {
      refuse(413, "batch_too_large",
             "this line and those after it were not taken: the answers to the lines before have "
             "more than " +
                 std::to_string(settings.batch_answers_bytes_max) +
                 " bytes; fix the errors they report, or send fewer lines at a time");
    }
    batch_.add(line);
    ++jobs_;
  }

  const KeptScope scope_;
  const std::string tenant_;
  const Rules rules_;
  Batch batch_{rules_};
  AdmittedLines lines_;
  std::size_t jobs_ = 0;
};

}  // namespace

Answer submit_job(const Scope& scope, Request& request) {
  const std::optional<engine::Duration> wait = wait_of(request.query.one("wait"));
  const std::string_view text = request.body.all(scope.settings.job_bytes_max);
  Judged judged = within_quotas(scope, judge(text, rules_of(scope, request.tenant, request)));
  if (const auto* problem = std::get_if<Problem>(&judged.result)) return reply_to(*problem);
  return Later{std::make_shared<SingleSubmit>(scope, request.tenant, std::move(judged), wait)};
}

Answer submit_batch(const Scope& scope, Request& request) {
  request.body.limit(scope.settings.batch_bytes_max);
  return Later{std::make_shared<BatchUpload>(scope, request)};
}

}  // namespace stepd::http
