#include "tests/flow/scripted_steps.hpp"

#include "base/json/json_cursor.hpp"

namespace stepd::flow_tests {
namespace {

using engine::Outcome;
using engine::OutcomeKind;
using Kind = Behaviour::Kind;

Outcome unsuccessful(OutcomeKind kind, const std::string& code) {
  return {.kind = kind, .error = {.code = code, .message = "as scripted"}};
}

std::string call_fields(const std::string& type, const std::string& name, const std::string& more) {
  return R"("step":")" + type + R"(","args":{"name":)" + name + more + '}';
}

}  // namespace

std::string step_fields(const std::string& kind, const std::string& name, bool may_pass_back) {
  const std::string text = R"({"$text":")" + name + R"("})";
  const std::string caught = may_pass_back ? R"(,"caught":true)" : "";
  if (kind == "saga" || kind == "plain" || kind == "pivot") return call_fields(kind, text, caught);
  if (kind == "final") return call_fields("plain", text, R"(,"state":{"$ref":"/outcome/state"})");
  const std::string job = caught + R"(,"job":{"$ref":"/job/id"})";
  const std::string key = job + R"(,"key":{"$ref":"/execute_key"})";
  if (kind == "undo") {
    return call_fields("undo", text, key + R"(,"output":{"$ref":"/output","$default":0})");
  }
  std::string call = call_fields(kind == "replaced" ? kind : "bare", text, job);
  if (kind == "own") return call;
  const std::string undo = kind == "strict" ? R"("only_if_done":true,)" +
                                                  call_fields("undo", R"({"$ref":"/output"})", key)
                                            : step_fields("undo", name, may_pass_back);
  return call + R"(,"compensate":{)" + undo + '}';
}

std::string name_in(const text::JsonText& args) {
  return text::unquoted(text::child(args.view(), "name"));
}

/// The job's id is made a part of the key, so that the ledger requires a `compensate` to see both
/// as its step did.
StepCall step_call_of(const engine::CallRequest& request) {
  const auto argument = [&request](std::string_view name) {
    const std::string_view json = text::child(request.args.view(), name);
    return json.starts_with('"') ? text::unquoted(json) : std::string(json);
  };
  const std::string key = idempotency_key(request, engine::Phase::execute);
  StepCall call{.name = argument("name"),
                .type = request.type,
                .key = key + argument("job"),
                .compensation_key = idempotency_key(request, engine::Phase::compensate),
                .compensates = request.phase == engine::Phase::compensate,
                .may_pass_back = argument("caught") == "true",
                .outcome = argument("state")};
  if (argument("job").empty()) return call;
  if (call.compensates) throw Breach("G1: the type of " + call.name + " is asked to compensate");
  call.type = "saga";
  if (request.type != "undo") return call;
  const std::string output = argument("output");
  if (!output.empty() && output != "{}" && output != "given" && output != call.name) {
    throw Breach("G1: the compensation of " + call.name + " sees the output " + output);
  }
  call.key = argument("key") + argument("job");
  call.compensation_key = key;
  call.compensates = true;
  return call;
}

Outcome ScriptedSteps::run(const StepCall& call, Ledger& ledger, engine::TimePoint now) {
  const auto [kind, code] = repaired_.contains(call.name) ? Behaviour{} : script_(call);
  const Kind once = call.compensates ? Kind::balks : Kind::flaky;
  if (kind == once) repair(call.name);
  if (kind == once || kind == (call.compensates ? Kind::resists : Kind::unavailable)) {
    return unsuccessful(OutcomeKind::retry, code);
  }
  if (call.compensates ? kind == Kind::stuck && ledger.stands(call.name) : kind == Kind::refuses) {
    return unsuccessful(OutcomeKind::refused, code);
  }
  ledger.apply(call);
  if (call.compensates) return {};
  if (kind == Kind::fails) return unsuccessful(OutcomeKind::failed, code);
  if (kind == Kind::garbles) return unsuccessful(OutcomeKind::bad_answer, code);
  if (kind == Kind::waits) {
    const auto end =
        waits_until_.try_emplace(call.key, now + std::chrono::minutes(1)).first->second;
    const engine::Wait wait{.due = engine::Due{.at = end, .span = end - now}};
    if (now < end) return {.kind = OutcomeKind::suspended, .wait = wait};
  }
  return {.output = text::JsonText(text::in_quotes(call.name))};
}

}  // namespace stepd::flow_tests
