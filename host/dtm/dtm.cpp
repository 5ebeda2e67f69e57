#include "host/dtm/dtm.hpp"

#include <Poco/Base64Encoder.h>

#include <algorithm>
#include <array>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <sstream>
#include <utility>
#include <vector>

#include "host/api/job_offer.hpp"
#include "host/api/job_wait.hpp"
#include "host/api/json_body.hpp"
#include "host/api/posting.hpp"
#include "host/api/request.hpp"
#include "host/definition/job_parser.hpp"
#include "host/dtm/dtm_query.hpp"
#include "host/dtm/dtm_state.hpp"
#include "host/dtm/dtm_steps.hpp"
#include "host/dtm/dtm_topics.hpp"
#include "host/dtm/dtm_transaction.hpp"
#include "host/text/json_value.hpp"

namespace stepd::http {
namespace {

namespace json = boost::json;

constexpr std::chrono::seconds result_within{30};
constexpr std::chrono::seconds answer_within{5};  // of an application that is asked

/// What a client is told, before it is known whether as HTTP or as JSON-RPC.
struct Told {
  int status = 200;
  json::object members;
};

Told done() { return {.members = {{"dtm_result", "SUCCESS"}}}; }
Told failure(const std::string& message) {
  return {409, {{"dtm_result", "FAILURE"}, {"message", message + ". FAILURE"}}};
}
Told ongoing(const std::string& message) {
  return {425, {{"dtm_result", "ONGOING"}, {"message", message}}};
}
Told not_prepared(const std::string& gid) {
  return failure("no trans with gid: " + gid + " status: prepared found");
}
Told wrong_status(const DtmState& state, const std::string& wish) {
  return failure("current status '" + std::string(state.status()) + "', cannot " + wish);
}

/// Whether the same verb may be accepted when it is sent again.
bool is_passing(const engine::Verdict& verdict) {
  using Why = engine::Refused::Why;
  constexpr std::array passing{Why::not_stored, Why::ending, Why::unsure, Why::held_elsewhere};
  const auto* refused = std::get_if<engine::Refused>(&verdict);
  return refused != nullptr && std::ranges::count(passing, refused->why) > 0;
}

std::string text_in(const json::object& object, std::string_view name) {
  const json::value* value = object.if_contains(name);
  return value != nullptr && value->is_string() ? std::string(value->get_string()) : "";
}

std::string in_base64(const std::string& bytes) {
  std::ostringstream text;
  Poco::Base64Encoder encoder(text);
  encoder.rdbuf()->setLineLength(0);
  encoder << bytes;
  encoder.close();
  return text.str();
}

/// A workflow's own notes wake nobody.
std::string progress_key(const std::string& gid) { return dtm_key(gid) + "/progress"; }

/// Hears that a job settles, and sleeps through all else that is recorded of it.
class JobEnd {
 public:
  JobEnd(runtime::Host& host, engine::JobId job)
      : subscription_(host.subscribe([this, job](const runtime::JobNews& news) {
          if (news.job == job) hear(news);
        })) {}

  /// Nothing: no such news has come in that time.
  [[nodiscard]] std::optional<engine::SettledState> wait(engine::Duration longest) {
    std::unique_lock lock(mutex_);
    heard_.wait_for(lock, longest, [this] { return state_.has_value(); });
    return std::exchange(state_, std::nullopt);
  }

 private:
  void hear(const runtime::JobNews& news) {
    for (const engine::Entry& entry : news.entries) {
      const auto* settled = std::get_if<engine::Settled>(&entry);
      if (settled == nullptr) continue;
      {
        const std::scoped_lock lock(mutex_);
        state_ = settled->state;
      }
      heard_.notify_one();
    }
  }

  std::condition_variable heard_;
  std::mutex mutex_;
  std::optional<engine::SettledState> state_;
  const std::unique_ptr<runtime::Host::Subscription> subscription_;  // ends before the others
};

/// One request; its functions are named as DTM's.
class Desk {
 public:
  struct Asked {
    std::string_view query;
    std::string_view last;  // word of the path
    std::string_view body;
  };
  Desk(const Scope& scope, const Asked& asked) : scope_(scope), asked_(asked) {}

  Told new_gid() { return {.members = {{"dtm_result", "SUCCESS"}, {"gid", fresh_id()}}}; }
  Told version() { return {.members = {{"version", "stepd " + scope_.settings.version}}}; }

  /// A message waits for its application's commit, the others for their branches.
  Told prepare() {
    const DtmTransaction transaction = sent();
    if (transaction.trans_type == "saga") return failure("a saga is submitted and not prepared");
    const DtmState state = state_of(
        offer(transaction.trans_type == "msg" ? message_of(transaction) : undecided(transaction)));
    return state.status() == "prepared" ? done() : wrong_status(state, "prepare");
  }

  /// Also one that goes on where it has left off: it gets what it has done.
  Told prepare_workflow() {
    const DtmTransaction transaction = sent();
    const DtmState state = state_of(offer(undecided(transaction)));
    json::array progresses;
    for (const auto& event : events_of(progress_key(transaction.gid))) {
      progresses.push_back(text::value_of(event.data.view()));
    }
    return {.members = {{"transaction", state.facts()}, {"progresses", std::move(progresses)}}};
  }

  Told submit() {
    const DtmTransaction transaction = sent();
    auto state = find(transaction.gid);
    if (!state) {
      if (transaction.trans_type != "saga" && transaction.trans_type != "msg") {
        return not_prepared(transaction.gid);
      }
      return outcome_of(offer(parsed(job_text_of(with_subscribers(scope_, transaction)))),
                        transaction);
    }
    if (state->waits_for_decision()) return decide(*state, transaction, true);
    if (state->status() == "prepared") {
      const engine::Verb verb{.kind = engine::Verb::Kind::submit, .request_id = fresh_id()};
      const engine::Verdict verdict = scope_.host.act(state->job.id, verb);
      state = state_of(state->job.id);
      // A failure would be final, but the job's holder may only be out of reach.
      if (state->status() == "prepared" && is_passing(verdict)) {
        refuse_for_now(scope_.host, "the submit is not on disk: send it again");
      }
    }
    if (state->status() == "submitted" || state->status() == "succeed") {
      return outcome_of(state->job.id, transaction);
    }
    return wrong_status(*state, "submit");
  }

  Told abort() {
    const DtmTransaction transaction = sent();
    const auto state = find(transaction.gid);
    if (!state) return not_prepared(transaction.gid);
    // A workflow turns back by itself, and tells so as it ends.
    if (state->trans_type == "workflow") return wrong_status(*state, "abort");
    if (state->waits_for_decision()) return decide(*state, transaction, false);
    if (state->status() == "prepared") return give_up(state->job.id);
    return state->status() == "failed" ? done() : wrong_status(*state, "abort");
  }

  /// The branches of TCC come with two URLs, those of XA with one that is told what to do.
  Told register_branch() {
    const auto value = text::parsed(asked_.body, scope_.settings.limits.json_depth_max);
    if (!value || !value->is_object()) refuse(400, "no_object", "the body is no JSON object");
    const json::object& sent = value->get_object();
    const std::string gid = text_in(sent, "gid");
    const auto state = find(gid);
    if (!state || !state->waits_for_decision() || state->status() != "prepared") {
      return not_prepared(gid);
    }
    if (state->trans_type == "workflow") return note_progress(gid, sent);
    const bool is_xa = state->trans_type == "xa";
    const json::object branch{{"branch_id", text_in(sent, "branch_id")},
                              {"forward", text_in(sent, is_xa ? "url" : "confirm")},
                              {"back", text_in(sent, is_xa ? "url" : "cancel")},
                              {"payload", text_in(sent, "data")}};
    if (!tell(dtm_key(gid), "branch/" + text_in(sent, "branch_id"), {{"branch", branch}})) {
      return failure("the branch is registered otherwise");
    }
    return is_decided(gid) ? not_prepared(gid) : done();
  }

  Told query() {
    const auto state = find(parameter("gid"));
    if (!state) return {.members = {{"transaction", nullptr}, {"branches", json::array{}}}};
    return {.members = {{"transaction", state->facts()}, {"branches", state->branches()}}};
  }

  Told subscribe() {
    subscribe_to_topic(scope_, parameter("topic"), parameter("url"));
    return done();
  }
  Told unsubscribe() {
    const std::string url = parameter("url");
    if (url.empty()) refuse(400, "no_url", "empty url");
    if (!end_subscriptions(scope_, parameter("topic"), url))
      refuse(404, "no_url", "no such an url");
    return done();
  }
  Told delete_topic() {
    static_cast<void>(end_subscriptions(scope_, percent_decoded(asked_.last)));
    return done();
  }

 private:
  [[nodiscard]] DtmTransaction sent() const { return dtm_transaction_in(asked_.body); }
  [[nodiscard]] std::string parameter(std::string_view name) const {
    return dtm_parameter(asked_.query, name);
  }

  [[nodiscard]] engine::ParsedJob parsed(const std::string& job) const {
    return engine::parse_job(job, scope_.settings.limits);
  }
  [[nodiscard]] engine::ParsedJob undecided(const DtmTransaction& transaction) const {
    return parsed(undecided_job_of(transaction, scope_.host.now().wall));
  }
  /// Whether it is committed is asked of its application and not of a database.
  [[nodiscard]] engine::ParsedJob message_of(const DtmTransaction& transaction) const {
    const PreparedDtm prepared = prepared_message_of(with_subscribers(scope_, transaction));
    engine::ParsedJob job = parsed(prepared.job);
    if (job.problems.empty() && !job.definition.steps.empty()) {
      job.definition.steps.back().type = "dtm.committed";
      job.definition.steps.back().args = text::JsonText(prepared.question);
    }
    return job;
  }

  /// The job that is accepted, or was before under the same gid.
  [[nodiscard]] engine::JobId offer(engine::ParsedJob job) const {
    const std::string tenant(dtm_tenant);
    Judged judged = judge(std::move(job), {scope_, tenant, scope_.host.catalogue()});
    if (const auto* problem = std::get_if<Problem>(&judged.result)) throw Refusal(*problem);
    std::vector<runtime::JobOffer> offers;
    offers.push_back(std::move(std::get<runtime::JobOffer>(judged.result)));
    const runtime::SubmitAnswer answer = scope_.host.submit(std::move(offers)).front();
    if (const auto* accepted = std::get_if<runtime::JobAccepted>(&answer)) return accepted->id;
    if (const auto* existing = std::get_if<runtime::JobExists>(&answer)) return existing->id;
    if (const auto* taken = std::get_if<runtime::KeyTaken>(&answer)) return taken->id;
    refuse_for_now(scope_.host, "the transaction is not on disk: send it again");
  }

  [[nodiscard]] DtmState state_of(engine::JobId id) const {
    const auto loaded = scope_.host.reader().find(id);
    if (!loaded) refuse(404, "not_found", "the transaction has been removed");
    return dtm_state_of(*loaded);
  }
  [[nodiscard]] std::optional<DtmState> find(const std::string& gid) const {
    const storage::JobFilter filter{.tenant = std::string(dtm_tenant), .key = dtm_key(gid)};
    const auto lines = scope_.host.reader().page(filter, std::nullopt, 1);
    return lines.empty() ? std::nullopt : std::optional(state_of(lines.front().id));
  }

  /// False: something else is on record under this name.
  [[nodiscard]] bool tell(const std::string& key, const std::string& name,
                          const json::object& data) const {
    const runtime::EventAnswer answer =
        scope_.host.send({.tenant = std::string(dtm_tenant),
                          .id = key + "/" + name,
                          .key = key,
                          .data = text::JsonText(json::serialize(data))});
    refuse_unrecorded(scope_.host, answer);
    return std::holds_alternative<runtime::EventAccepted>(answer);
  }
  /// The oldest first.
  [[nodiscard]] std::vector<storage::EventLine> events_of(const std::string& key) const {
    constexpr std::size_t most = 10'000;
    const storage::EventFilter filter{.tenant = std::string(dtm_tenant), .key = key};
    auto events = scope_.host.reader().events(filter, std::nullopt, most);
    std::ranges::reverse(events);
    return events;
  }
  [[nodiscard]] bool is_decided(const std::string& gid) const {
    const auto events = events_of(dtm_key(gid));
    return std::ranges::find(events, dtm_key(gid) + "/decision", &storage::EventLine::id) !=
           events.end();
  }

  [[nodiscard]] Told note_progress(const std::string& gid, const json::object& sent) const {
    const json::object progress{{"branch_id", text_in(sent, "branch_id")},
                                {"op", text_in(sent, "op")},
                                {"status", text_in(sent, "status")},
                                {"bin_data", in_base64(text_in(sent, "data"))}};
    const std::string name = text_in(sent, "branch_id") + "/" + text_in(sent, "op");
    // The first one counts: that is what the workflow goes on with.
    static_cast<void>(tell(progress_key(gid), name, progress));
    return done();
  }

  /// The first decision counts.
  [[nodiscard]] Told decide(const DtmState& state, const DtmTransaction& transaction,
                            bool forward) const {
    json::object decision{{"forward", forward}};
    if (state.trans_type == "workflow") {
      decision = {{"forward", text_in(transaction.extra, "status") == "succeed"},
                  {"result", text_in(transaction.extra, "result")},
                  {"reason", text_in(transaction.extra, "rollback_reason")}};
    }
    if (!tell(dtm_key(transaction.gid), "decision", decision)) {
      return wrong_status(state, forward ? "submit" : "abort");
    }
    return forward ? outcome_of(state.job.id, transaction) : done();
  }

  /// The application's word is not enough: what it answers is what its database says.
  [[nodiscard]] Told give_up(engine::JobId id) const {
    const engine::Verb verb{.kind = engine::Verb::Kind::check, .request_id = fresh_id()};
    static_cast<void>(scope_.host.act(id, verb));
    const auto job = wait_for_job(scope_.host, id, answer_within,
                                  [](const auto& state) { return !engine::is_prepared(state); });
    if (job && engine::is_prepared(*job)) {
      return ongoing("the application has not told what became of its transaction");
    }
    const DtmState state = state_of(id);
    return state.status() == "failed" ? done() : wrong_status(state, "abort");
  }

  [[nodiscard]] Told outcome_of(engine::JobId id, const DtmTransaction& transaction) const {
    if (!transaction.wait_result) return done();
    constexpr std::chrono::seconds looked_at_least{1};  // news may be dropped
    const engine::SteadyPoint until = scope_.host.now().steady + result_within;
    JobEnd end(scope_.host, id);
    DtmState state = state_of(id);
    while (!state.job.settled) {
      if (scope_.host.now().steady >= until) return ongoing("the transaction goes on");
      const bool has_succeeded = end.wait(looked_at_least) == engine::SettledState::succeeded;
      if (has_succeeded && !state.waits_for_decision()) return done();
      state = state_of(id);
    }
    if (state.status() == "succeed") return done();
    return failure(state.job.cause ? state.job.cause->error.message : "the transaction has failed");
  }

  const Scope& scope_;
  const Asked asked_;
};

struct DtmRoute {
  std::string_view method;
  std::string_view name;  // one that ends with a slash is followed by a word
  Told (Desk::*answer)();
};
constexpr std::array dtm_routes{
    DtmRoute{"GET", "newGid", &Desk::new_gid},
    DtmRoute{"GET", "version", &Desk::version},
    DtmRoute{"GET", "query", &Desk::query},
    DtmRoute{"POST", "prepare", &Desk::prepare},
    DtmRoute{"POST", "prepareWorkflow", &Desk::prepare_workflow},
    DtmRoute{"POST", "submit", &Desk::submit},
    DtmRoute{"POST", "abort", &Desk::abort},
    DtmRoute{"POST", "registerBranch", &Desk::register_branch},
    DtmRoute{"POST", "registerTccBranch", &Desk::register_branch},
    DtmRoute{"POST", "registerXaBranch", &Desk::register_branch},
    DtmRoute{"GET", "subscribe", &Desk::subscribe},
    DtmRoute{"GET", "unsubscribe", &Desk::unsubscribe},
    DtmRoute{"DELETE", "topic/", &Desk::delete_topic},
};

Reply reply_with(const Told& told) {
  return {.status = told.status, .body = json::serialize(told.members)};
}

Told serve(const Scope& scope, const DtmRoute& route, const Desk::Asked& asked) {
  Desk desk(scope, asked);
  try {
    return (desk.*route.answer)();
  } catch (const Refusal& refusal) {
    if (refusal.problem.code == "store_away") throw;
    const int status = refusal.problem.status == 503 ? 503 : 500;
    return {status, {{"message", refusal.problem.detail}}};
  }
}

/// The methods that DTM offers this way are called as its paths are.
Told serve_rpc(const Scope& scope, std::string_view body) {
  constexpr int bad_json = -32700;
  constexpr int no_method = -32601;
  constexpr int broken = -32603;
  constexpr int failed = -32901;
  constexpr int under_way = -32902;
  const auto answer = [](const json::value& id, const json::value& result, int code,
                         const json::value& message) {
    json::object members{{"jsonrpc", "2.0"}, {"id", id}, {"error", nullptr}, {"result", result}};
    if (code != 0) members["error"] = {{"code", code}, {"message", message}};
    return Told{.members = std::move(members)};
  };
  const auto value = text::parsed(body, scope.settings.limits.json_depth_max);
  if (!value || !value->is_object()) return answer(nullptr, nullptr, bad_json, "Parse json error");
  const json::object& call = value->get_object();
  const json::value id(text_in(call, "id"));
  const std::string method = text_in(call, "method");
  const auto route = std::ranges::find(dtm_routes, method, &DtmRoute::name);
  if (route == dtm_routes.end()) {
    return answer(id, nullptr, no_method, json::value("Method not found: " + method));
  }
  const json::value* params = call.if_contains("params");
  const std::string text = params == nullptr ? "{}" : json::serialize(*params);
  const Told told = serve(scope, *route, {.query = {}, .last = {}, .body = text});
  if (told.status == 200) return answer(id, told.members, 0, nullptr);
  const int code = told.status == 409 ? failed : told.status == 425 ? under_way : broken;
  return answer(id, nullptr, code, told.members.at("message"));
}

}  // namespace

bool is_of_dtm(std::string_view path) {
  return path.starts_with(dtm_base) || path.starts_with(dtm_steps_base) || path == dtm_rpc;
}

Reply answer_dtm(const Scope& scope, const Head& head, Body& body) {
  if (head.path.starts_with(dtm_steps_base)) return answer_dtm_step(scope, head, body);
  const std::string_view sent = body.all(scope.settings.job_bytes_max);
  if (head.path == dtm_rpc) return reply_with(serve_rpc(scope, sent));
  const std::string_view name = head.path.substr(dtm_base.size());
  const auto route = std::ranges::find_if(dtm_routes, [&](const DtmRoute& each) {
    const bool is_named =
        each.name.ends_with('/') ? name.starts_with(each.name) : each.name == name;
    return is_named && each.method == head.method;
  });
  if (route == dtm_routes.end()) {
    return reply_with({404,
                       {{"message", std::string(head.method) + " " + std::string(head.path) +
                                        " is not among what stepd serves of DTM's interface"}}});
  }
  const std::string_view last = name.substr(name.rfind('/') + 1);
  return reply_with(serve(scope, *route, {.query = head.query, .last = last, .body = sent}));
}

}  // namespace stepd::http
