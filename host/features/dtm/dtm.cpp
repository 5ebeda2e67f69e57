#include "host/features/dtm/dtm.hpp"

#include <algorithm>
#include <array>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <functional>
#include <string>
#include <utility>
#include <variant>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "host/features/dtm/dtm_mount.hpp"
#include "host/features/dtm/dtm_operator.hpp"
#include "host/features/dtm/dtm_rows.hpp"
#include "host/features/dtm/dtm_service.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/dtm/dtm_topics.hpp"
#include "host/features/dtm/dtm_wait.hpp"
#include "host/features/json_body.hpp"
#include "host/features/request.hpp"

namespace stepd::http {
namespace {

namespace json = boost::json;

constexpr std::size_t message_bytes_max = 32U << 10U;

struct DtmCall {
  const Scope& scope;
  std::string_view path;
  std::string_view query;
  std::string_view body;

  [[nodiscard]] std::string parameter(std::string_view name) const {
    return dtm_parameter(query, name);
  }
};

/// The call may work if it is repeated.
struct Unavailable {
  std::string message;
};
/// An object is the answer of a call that has succeeded.
using DtmResult = std::variant<DtmOutcome, json::object, Unavailable>;

template <DtmOutcome (*serve)(const Scope&, const DtmTransaction&)>
DtmResult with_transaction(const DtmCall& call) {
  return dtm_guarded(call.scope, call.path,
                     [&call] { return serve(call.scope, dtm_transaction_in(call.body)); });
}

template <json::object (*serve)(const Scope&, std::string_view)>
DtmResult with_query(const DtmCall& call) {
  return serve(call.scope, call.query);
}

DtmResult serve_new_gid(const DtmCall&) {
  return json::object{{"dtm_result", "SUCCESS"}, {"gid", new_dtm_gid()}};
}

DtmResult serve_version(const DtmCall& call) {
  return json::object{{"version", "stepd " + call.scope.settings.version}};
}

DtmResult serve_branch(const DtmCall& call) {
  return dtm_guarded(call.scope, call.path,
                     [&call] { return dtm_register_branch(call.scope, dtm_branch_in(call.body)); });
}

DtmResult serve_workflow(const DtmCall& call) {
  const DtmTransaction sent = dtm_transaction_in(call.body);
  const auto prepare = [&] { return dtm_prepare_workflow(call.scope, sent).outcome; };
  DtmOutcome outcome = dtm_guarded(call.scope, call.path, prepare);
  if (outcome.kind != DtmOutcome::Kind::success) return outcome;
  json::object answer = dtm_query(call.scope, sent.gid);
  json::value progresses = std::move(answer.at("branches"));
  answer.erase("branches");
  answer["progresses"] = std::move(progresses);
  return answer;
}

DtmResult serve_query(const DtmCall& call) {
  const std::string gid = call.parameter("gid");
  if (gid.empty()) refuse(400, "no_gid", "no gid specified");
  return dtm_query(call.scope, gid);
}

DtmResult serve_subscribe(const DtmCall& call) {
  dtm_subscribe(call.scope, call.parameter("topic"),
                {.url = call.parameter("url"), .remark = call.parameter("remark")});
  return DtmOutcome{};
}

DtmResult serve_unsubscribe(const DtmCall& call) {
  dtm_unsubscribe(call.scope, call.parameter("topic"), call.parameter("url"));
  return DtmOutcome{};
}

DtmResult serve_delete_topic(const DtmCall& call) {
  dtm_delete_topic(call.scope, percent_decoded(call.path.substr(call.path.rfind('/') + 1)));
  return DtmOutcome{};
}

DtmResult serve_force_stop(const DtmCall& call) {
  return dtm_force_stop(call.scope, dtm_transaction_in(call.body).gid);
}

DtmResult serve_reset_next(const DtmCall& call) {
  dtm_reset_next_cron_time(call.scope, dtm_transaction_in(call.body).gid);
  return DtmOutcome{};
}

struct DtmRoute {
  std::string_view method;
  std::string_view name;  // one that ends with a slash is followed by a word
  DtmResult (*serve)(const DtmCall&);
  bool by_rpc = false;  // JSON-RPC has a method of this name
};
constexpr std::array dtm_routes{
    DtmRoute{"POST", "submit", with_transaction<dtm_submit>, true},
    DtmRoute{"POST", "prepare", with_transaction<dtm_prepare>, true},
    DtmRoute{"POST", "abort", with_transaction<dtm_abort>, true},
    DtmRoute{"POST", "registerBranch", serve_branch, true},
    DtmRoute{"GET", "newGid", serve_new_gid, true},
    DtmRoute{"POST", "registerTccBranch", serve_branch},
    DtmRoute{"POST", "registerXaBranch", serve_branch},
    DtmRoute{"POST", "prepareWorkflow", serve_workflow},
    DtmRoute{"GET", "version", serve_version},
    DtmRoute{"GET", "query", serve_query},
    DtmRoute{"GET", "subscribe", serve_subscribe},
    DtmRoute{"GET", "unsubscribe", serve_unsubscribe},
    DtmRoute{"DELETE", "topic/", serve_delete_topic},
    DtmRoute{"GET", "all", with_query<dtm_all>},
    DtmRoute{"GET", "queryKV", with_query<dtm_query_kv>},
    DtmRoute{"GET", "scanKV", with_query<dtm_scan_kv>},
    DtmRoute{"GET", "resetCronTime", with_query<dtm_reset_cron_time>},
    DtmRoute{"POST", "resetNextCronTime", serve_reset_next},
    DtmRoute{"POST", "forceStop", serve_force_stop},
};

/// Too low a role and a database that is away are answered as everywhere in stepd.
DtmResult result_of(const DtmRoute& route, const DtmCall& call) {
  try {
    return route.serve(call);
  } catch (const Refusal& refusal) {
    const Problem& problem = refusal.problem;
    if (problem.status == 403 || problem.status == 429 || problem.code == "store_away") throw;
    std::string message = text::readable(problem.detail, message_bytes_max);
    if (problem.status == 503) return Unavailable{std::move(message)};
    return DtmOutcome{.kind = DtmOutcome::Kind::error, .message = std::move(message)};
  }
}

Reply json_reply(int status, const json::object& fields) {
  return {.status = status, .body = json::serialize(fields)};
}

Reply http_reply(const DtmResult& result) {
  using Kind = DtmOutcome::Kind;
  if (const auto* answer = std::get_if<json::object>(&result)) return json_reply(200, *answer);
  if (const auto* away = std::get_if<Unavailable>(&result)) {
    return json_reply(503, {{"message", away->message}});
  }
  const auto& [kind, message, pass] = std::get<DtmOutcome>(result);
  if (kind == Kind::success) return {.body = R"({"dtm_result":"SUCCESS"})"};
  if (kind == Kind::error) return json_reply(500, {{"message", message}});
  const bool is_failure = kind == Kind::failure;
  return json_reply(is_failure ? 409 : 425,
                    {{"dtm_result", is_failure ? "FAILURE" : "ONGOING"}, {"message", message}});
}

Reply rpc_error(const std::string& id, int code, const std::string& message) {
  const json::object error{{"code", code}, {"message", message}};
  return json_reply(200, {{"jsonrpc", "2.0"}, {"id", id}, {"error", error}, {"result", nullptr}});
}

Reply rpc_reply(const std::string& id, const DtmResult& result) {
  using Kind = DtmOutcome::Kind;
  constexpr int broken = -32603;
  constexpr int failed = -32901;
  constexpr int under_way = -32902;
  if (const auto* away = std::get_if<Unavailable>(&result)) {
    return rpc_error(id, broken, away->message);
  }
  const auto* outcome = std::get_if<DtmOutcome>(&result);
  if (outcome != nullptr && outcome->kind != Kind::success) {
    const int unless_failed = outcome->kind == Kind::ongoing ? under_way : broken;
    return rpc_error(id, outcome->kind == Kind::failure ? failed : unless_failed, outcome->message);
  }
  json::object answer{{"jsonrpc", "2.0"}, {"id", id}, {"error", nullptr}, {"result", nullptr}};
  if (outcome == nullptr) answer["result"] = std::get<json::object>(result);
  return json_reply(200, answer);
}

/// Waits first if the client has asked for the result.
Answer respond(const Scope& scope, const DtmResult& result,
               const std::function<Reply(const DtmResult&)>& render) {
  const auto* outcome = std::get_if<DtmOutcome>(&result);
  if (outcome == nullptr || !outcome->pass) return render(result);
  return dtm_answer(scope, *outcome, render);
}

Answer answer_rpc(const Scope& scope, std::string_view body) {
  constexpr int bad_json = -32700;
  constexpr int bad_request = -32600;
  constexpr int no_method = -32601;
  if (const auto fault = text::find_syntax_fault(body, scope.settings.limits.json_depth_max)) {
    return rpc_error("", bad_json, "Parse json error: " + fault->message);
  }
  const std::string_view request = text::JsonCursor(body).take();
  const auto string_of = [request](std::string_view name) {
    const std::string_view value = dtm_field(request, name);
    return value.starts_with('"') ? text::unquoted(value) : std::string();
  };
  const std::string id = string_of("id");
  if (id.empty() || string_of("jsonrpc") != "2.0") {
    return rpc_error(id, bad_request, "Bad json request: jsonrpc must be 2.0, and id a string");
  }
  const std::string method = string_of("method");
  const auto* const route = std::ranges::find(dtm_routes, method, &DtmRoute::name);
  if (route == dtm_routes.end() || !route->by_rpc) {
    return rpc_error(id, no_method, "Method not found: " + method);
  }
  const std::string_view params = dtm_field(request, "params");
  return respond(scope, result_of(*route, {scope, dtm_rpc, {}, params.empty() ? "{}" : params}),
                 [id](const DtmResult& result) { return rpc_reply(id, result); });
}

}  // namespace

Answer answer_dtm(const Scope& scope, const Head& head, Body& body) {
  const std::string_view sent = body.all(scope.settings.document_bytes_max);
  if (head.path == dtm_rpc) return answer_rpc(scope, sent);
  const std::string_view name = head.path.substr(dtm_base.size());
  const auto* const route = std::ranges::find_if(dtm_routes, [&](const DtmRoute& each) {
    const bool is_named =
        each.name.ends_with('/') ? name.starts_with(each.name) : each.name == name;
    return is_named && each.method == head.method;
  });
  if (route == dtm_routes.end()) {
    const std::string asked = std::string(head.method) + " " + std::string(head.path);
    return json_reply(404, {{"message", asked + " is no call of DTM's interface"}});
  }
  return respond(scope, result_of(*route, {scope, head.path, head.query, sent}), http_reply);
}

}  // namespace stepd::http
