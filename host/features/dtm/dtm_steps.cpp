#include "host/features/dtm/dtm_steps.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "base/json/json_value.hpp"
#include "host/features/dtm/dtm_job.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/dtm/dtm_transaction.hpp"
#include "host/features/job_wait.hpp"
#include "host/features/jobs/job_offer.hpp"
#include "host/features/posting.hpp"
#include "host/features/request.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

namespace json = boost::json;

/// A DTM server waits for 3 s.
constexpr std::chrono::seconds branch_settles_within{2};

Reply branch_reply(int status, std::string_view result, const std::string& message = {}) {
  json::object members{{"dtm_result", result}};
  if (!message.empty()) members["message"] = message;
  return {.status = status, .body = json::serialize(members)};
}
Reply branch_done() { return branch_reply(200, "SUCCESS"); }
Reply branch_ongoing() { return branch_reply(425, "ONGOING"); }
Reply branch_failed(const std::string& message) { return branch_reply(409, "FAILURE", message); }

/// A branch of somebody else's transaction, and the job that it is here. It is copied into each
/// continuation of its request.
class BranchJob {
 public:
  BranchJob(const Scope& scope, std::string key)
      : key_(std::move(key)), answer_at_(scope.host.now().steady + branch_settles_within) {}

  [[nodiscard]] Answer act(const Scope& scope, const std::string& step, json::value args) const {
    const Offered offered = offer(scope, step, std::move(args));
    if (offered.is_other) return branch_failed("the branch was taken back before it began");
    return once_settled(scope, offered.id, [](const Scope&, const engine::JobState& job) -> Answer {
      if (job.settled == engine::SettledState::succeeded) return branch_done();
      return branch_failed(job.cause ? job.cause->error.message : "the step did not succeed");
    });
  }

  /// One that has not begun never will, for its key is taken.
  [[nodiscard]] Answer take_back(const Scope& scope) const {
    const Offered offered = offer(scope, "dtm.void", json::object());
    if (!offered.is_other) return branch_done();
    const AfterWait cancel_and_undo = [*this, id = offered.id](
                                          const Scope& later, std::optional<engine::JobState> job) {
      if (job && job->settled) return undo(later, *job);
      if (!job || !job->quarantine) ask(later, id, engine::Verb::Kind::cancel);  // See D8.
      return once_settled(later, id, std::bind_front(&BranchJob::undo, *this));
    };
    return after_job(scope, wait_for(scope, offered.id), cancel_and_undo);
  }

 private:
  struct Offered {
    engine::JobId id;
    bool is_other = false;  // the key names a job that was sent with other content
  };
  [[nodiscard]] Offered offer(const Scope& scope, const std::string& step, json::value args) const {
    check_dtm_size("the branch's data", json::serialize(args).size(),
                   scope.settings.limits.inline_args_max());
    const std::string text = json::serialize(json::object{
        {"name", "dtm.participant"},
        {"key", key_},
        {"steps",
         json::array{json::object{
             {"id", "branch"}, {"step", step}, {"args", {{"$literal", std::move(args)}}}}}}});
    const std::string tenant(dtm_tenant);
    Judged judged = judge(text, {scope, tenant, scope.host.catalogue()});
    if (const auto* problem = std::get_if<Problem>(&judged.result)) throw Refusal(*problem);
    std::vector<runtime::JobOffer> offers;
    offers.push_back(std::move(std::get<runtime::JobOffer>(judged.result)));
    const runtime::SubmitAnswer answer = scope.host.submit(std::move(offers)).front();
    if (const auto* accepted = std::get_if<runtime::JobAccepted>(&answer)) return {accepted->id};
    if (const auto* existing = std::get_if<runtime::JobExists>(&answer)) return {existing->id};
    if (const auto* taken = std::get_if<runtime::KeyTaken>(&answer)) return {taken->id, true};
    refuse_for_now(scope.host, "the branch is not on disk: ask again");
  }

  [[nodiscard]] JobWait wait_for(const Scope& scope, engine::JobId id) const {
    return {.job = id, .longest = answer_at_ - scope.host.now().steady};
  }
  /// Answers ONGOING if the job does not settle in time.
  [[nodiscard]] Answer once_settled(
      const Scope& scope, engine::JobId id,
      std::function<Answer(const Scope&, const engine::JobState&)> then) const {
    return after_job(scope, wait_for(scope, id),
                     [then = std::move(then)](const Scope& later, const auto& job) -> Answer {
                       if (!job || !job->settled) return branch_ongoing();
                       return then(later, *job);
                     });
  }
  [[nodiscard]] Answer undo(const Scope& scope, const engine::JobState& job) const {
    if (job.settled != engine::SettledState::succeeded || !can_be_undone(job)) return branch_done();
    const auto undoing = ask(scope, job.id, engine::Verb::Kind::undo);
    if (!undoing) return branch_ongoing();
    return once_settled(scope, *undoing, [](const Scope&, const engine::JobState& over) -> Answer {
      return over.settled == engine::SettledState::compensated ? branch_done() : branch_ongoing();
    });
  }
  [[nodiscard]] static bool can_be_undone(const engine::JobState& job) {
    const auto* type = engine::snapshot(job, 0);
    return type != nullptr && type->kind == engine::StepKind::saga;
  }
  /// The job that it has made; asked again, the same.
  std::optional<engine::JobId> ask(const Scope& scope, engine::JobId id,
                                   engine::Verb::Kind kind) const {
    engine::Verb verb{.kind = kind, .request_id = key_ + "/" + std::string(engine::name_of(kind))};
    verb.reason = "asked by a DTM server";
    verb.actor = scope.caller.actor;
    const engine::Verdict verdict = scope.host.act(id, verb);
    const auto* accepted = std::get_if<engine::Accepted>(&verdict);
    return accepted ? std::optional(accepted->job) : std::nullopt;
  }

  std::string key_;
  engine::SteadyPoint answer_at_;  // however many jobs are waited for until then
};

}  // namespace

Answer answer_dtm_step(const Scope& scope, const Head& head, Body& body) {
  const std::string step = percent_decoded(head.path.substr(dtm_steps_base.size()));
  if (!scope.settings.dtm_steps.contains(step)) {
    return branch_reply(500, "",
                        "DTM servers may not call " + step +
                            ": the configuration names the step types that they may, under [dtm]");
  }
  const std::string op = dtm_parameter(head.query, "op");
  const std::string key = "dtm-branch/" + dtm_parameter(head.query, "gid") + "/" +
                          dtm_parameter(head.query, "branch_id");
  const std::string_view sent = body.all(scope.settings.document_bytes_max);
  auto args = text::parsed(sent.empty() ? "{}" : sent, scope.settings.limits.json_depth_max);
  if (!args || !args->is_object()) return branch_reply(500, "", "the body is no JSON object");
  const BranchJob branch(scope, key);
  try {
    if (op == "action") return branch.act(scope, step, *std::move(args));
    if (op == "compensate") return branch.take_back(scope);
    return branch_reply(500, "", "op is neither action nor compensate");
  } catch (const Refusal& refusal) {
    if (refusal.problem.code == "store_away") throw;
    return refusal.problem.status == 503 ? branch_reply(500, "", refusal.problem.detail)
                                         : branch_failed(refusal.problem.detail);
  }
}

}  // namespace stepd::http
