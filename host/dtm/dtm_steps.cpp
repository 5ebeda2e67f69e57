#include "host/dtm/dtm_steps.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <string>
#include <utility>

#include "host/api/job_offer.hpp"
#include "host/api/job_wait.hpp"
#include "host/api/posting.hpp"
#include "host/api/request.hpp"
#include "host/dtm/dtm_text.hpp"
#include "host/dtm/dtm_transaction.hpp"
#include "host/model/names.hpp"
#include "host/text/json_value.hpp"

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

/// A branch of somebody else's transaction, and the job that it is here.
class BranchJob {
 public:
  BranchJob(const Scope& scope, std::string key)
      : scope_(scope),
        key_(std::move(key)),
        answer_at_(scope.host.now().steady + branch_settles_within) {}

  Reply act(const std::string& step, json::value args) const {
    const Offered offered = offer(step, std::move(args));
    if (offered.is_other) return branch_failed("the branch was taken back before it began");
    const auto job = settled(offered.id);
    if (!job) return branch_ongoing();
    if (job->settled == engine::SettledState::succeeded) return branch_done();
    return branch_failed(job->cause ? job->cause->error.message : "the step did not succeed");
  }

  /// One that has not begun never will, for its key is taken.
  Reply take_back() const {
    const Offered offered = offer("dtm.void", json::object());
    if (!offered.is_other) return branch_done();
    const engine::JobId id = offered.id;
    auto job = settled(id);
    if (!job) {
      ask(id, engine::Verb::Kind::cancel);
      job = settled(id);
    }
    if (!job) return branch_ongoing();
    if (job->settled != engine::SettledState::succeeded || !can_be_undone(*job))
      return branch_done();
    const auto undo = ask(id, engine::Verb::Kind::undo);
    const auto undone = undo ? settled(*undo) : std::nullopt;
    return undone && undone->settled == engine::SettledState::compensated ? branch_done()
                                                                          : branch_ongoing();
  }

 private:
  struct Offered {
    engine::JobId id;
    bool is_other = false;  // the key names a job that was sent with other content
  };
  [[nodiscard]] Offered offer(const std::string& step, json::value args) const {
    const std::string text = json::serialize(json::object{
        {"name", "dtm.participant"},
        {"key", key_},
        {"steps",
         json::array{json::object{
             {"id", "branch"}, {"step", step}, {"args", {{"$literal", std::move(args)}}}}}}});
    const std::string tenant(dtm_tenant);
    Judged judged = judge(text, {scope_, tenant, scope_.host.catalogue()});
    if (const auto* problem = std::get_if<Problem>(&judged.result)) throw Refusal(*problem);
    std::vector<runtime::JobOffer> offers;
    offers.push_back(std::move(std::get<runtime::JobOffer>(judged.result)));
    const runtime::SubmitAnswer answer = scope_.host.submit(std::move(offers)).front();
    if (const auto* accepted = std::get_if<runtime::JobAccepted>(&answer)) return {accepted->id};
    if (const auto* existing = std::get_if<runtime::JobExists>(&answer)) return {existing->id};
    if (const auto* taken = std::get_if<runtime::KeyTaken>(&answer)) return {taken->id, true};
    refuse_for_now(scope_.host, "the branch is not on disk: ask again");
  }

  /// Nothing: it goes on.
  [[nodiscard]] std::optional<engine::JobState> settled(engine::JobId id) const {
    const engine::Duration left = answer_at_ - scope_.host.now().steady;
    auto job = wait_for_job(scope_.host, id, left,
                            [](const auto& state) { return state.settled.has_value(); });
    return job && job->settled ? std::move(job) : std::nullopt;
  }
  [[nodiscard]] static bool can_be_undone(const engine::JobState& job) {
    const auto* type = engine::snapshot(job, 0);
    return type != nullptr && type->kind == engine::StepKind::saga;
  }
  /// The job that it has made; asked again, the same.
  std::optional<engine::JobId> ask(engine::JobId id, engine::Verb::Kind kind) const {
    engine::Verb verb{.kind = kind, .request_id = key_ + "/" + std::string(engine::name_of(kind))};
    verb.reason = "asked by a DTM server";
    verb.actor = scope_.caller.actor;
    const engine::Verdict verdict = scope_.host.act(id, verb);
    const auto* accepted = std::get_if<engine::Accepted>(&verdict);
    return accepted ? std::optional(accepted->job) : std::nullopt;
  }

  const Scope& scope_;
  const std::string key_;
  const engine::SteadyPoint answer_at_;  // however many jobs are waited for until then
};

}  // namespace

Reply answer_dtm_step(const Scope& scope, const Head& head, Body& body) {
  const std::string step = percent_decoded(head.path.substr(dtm_steps_base.size()));
  if (!scope.settings.dtm_steps.contains(step)) {
    return branch_reply(500, "",
                        "DTM servers may not call " + step +
                            ": the configuration names the step types that they may, under [dtm]");
  }
  const std::string op = dtm_parameter(head.query, "op");
  const std::string key = "dtm-branch/" + dtm_parameter(head.query, "gid") + "/" +
                          dtm_parameter(head.query, "branch_id");
  const std::string_view sent = body.all(scope.settings.job_bytes_max);
  auto args = text::parsed(sent.empty() ? "{}" : sent, scope.settings.limits.json_depth_max);
  if (!args || !args->is_object()) return branch_reply(500, "", "the body is no JSON object");
  const BranchJob branch(scope, key);
  try {
    if (op == "action") return branch.act(step, *std::move(args));
    if (op == "compensate") return branch.take_back();
    return branch_reply(500, "", "op is neither action nor compensate");
  } catch (const Refusal& refusal) {
    if (refusal.problem.code == "store_away") throw;
    return refusal.problem.status == 503 ? branch_reply(500, "", refusal.problem.detail)
                                         : branch_failed(refusal.problem.detail);
  }
}

}  // namespace stepd::http
