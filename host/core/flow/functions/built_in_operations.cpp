#include "host/core/flow/functions/built_in_operations.hpp"

#include <chrono>
#include <utility>
#include <variant>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "model/function_instance.hpp"
#include "model/name_check.hpp"

namespace stepd::flow {
namespace {

std::string checked_wait_arguments(std::string args, bool is_in_race, const std::string& subject) {
  const auto parsed = engine::parse_multi_wait(args);
  if (const auto* problem = std::get_if<std::string>(&parsed)) {
    refuse_as_bug(subject + ' ' + *problem);
  }
  if (is_in_race) args.insert(1, text::in_quotes(engine::MultiWait::race_field) + ":true,");
  return args;
}

void require_usable_fields(std::string_view args, const std::string& subject) {
  constexpr std::size_t name_bytes_max = 200;
  for (const std::string field : {"function", "instance", "key", "id"}) {
    if (field == "id" && text::child(args, field).empty()) continue;
    const std::string name = string_field(args, field);
    if (!name.empty() && name.size() <= name_bytes_max && engine::is_printable(name)) continue;
    refuse_as_bug(std::string(subject)
                      .append(" has an unusable ")
                      .append(field)
                      .append("; pass a string of 1 to 200 bytes without control characters"));
  }
  if (text::child(args, "data").size() > engine::message_limits::body_bytes_max) {
    refuse_as_bug(subject + " has data of more than " +
                  std::to_string(engine::message_limits::body_bytes_max) +
                  " bytes, the limit; store large content elsewhere and pass a reference to it");
  }
}

engine::StepTypeSnapshot built_in_snapshot() {
  return {.retry = {.max = std::chrono::seconds(10)}};
}

/// `operation` is the step as the function has written it.
void complete_call(engine::StepDefinition& step, const FlowCall& call, const CheckJob& check,
                   std::string_view operation, const std::string& subject) {
  if (step.type != engine::call_step_type) return;
  if (engine::request_of(*call.request.flow_job) != nullptr) {
    refuse_as_bug(subject + " is a call below a method, where two instances could wait for each " +
                  "other; use flow.send, and let the other instance send its answer back");
  }
  for (const char* option : {"retry", "timeout", "heartbeat", "within", "secrets", "runs_on"}) {
    const std::string_view value = text::child(operation, option);
    if (value.empty() || value == "null") continue;
    refuse_as_bug(subject + " has " + option + ", but takes only id and compensate; remove it");
  }
  const engine::InstanceSend send =
      checked_send(call, check, text::child(operation, "args"), subject);
  if (!send.recipient.is_of_method()) {
    refuse_as_bug(subject + " calls " + send.message.to + ", which is no class; use flow.send");
  }
  step.snapshot = built_in_snapshot();
  if (step.compensation) step.snapshot->kind = engine::StepKind::saga;
}

}  // namespace

/// The turn checks the recipient, because then a deploy can still correct it.
engine::InstanceSend checked_send(const FlowCall& call, const CheckJob& check,
                                  std::string_view json, const std::string& subject) {
  require_usable_fields(json, subject);
  engine::Publish message = send_in(json);
  const std::string& tenant = call.request.tenant;
  const std::string fact = subject + " cannot send to " + text::in_quotes(message.to) + ": ";
  if (const auto row = instance_class(call.reader, message.to)) {
    if (const auto error = check_request(call.reader, tenant, *row, message)) {
      refuse_as_bug(fact + error->message);
    }
    return {method_of(tenant, message), std::move(message)};
  }
  const plugin::CheckedJob checked =
      check({.json = R"({"workflow":)" + text::in_quotes(message.to) + R"(,"args":{}})"});
  if (const auto* problem = std::get_if<std::string>(&checked)) refuse_as_bug(fact + *problem);
  if (!engine::runs_only_function(*std::get<0>(checked), message.to)) {
    refuse_as_bug(fact + "only classes and workflow functions have instances; name one");
  }
  return {loop_of(*std::get<0>(checked), message.to), std::move(message)};
}

void complete_calls(engine::JobDefinition& body, const FlowCall& call, const CheckJob& check,
                    std::string_view operation, const std::string& subject) {
  if (body.workflow) return;
  engine::StepDefinition& step = body.steps.front();
  complete_call(step, call, check, operation, subject);
  if (!step.compensation) return;
  auto flow = std::make_shared<engine::Flow>(*step.compensation);
  auto undo = std::make_shared<engine::JobDefinition>(*flow->branches.front().body.job);
  complete_call(undo->steps.front(), call, check, text::child(operation, "compensate"),
                "the compensation of " + subject);
  flow->branches.front().body.job = std::move(undo);
  step.compensation = {std::move(flow)};
}

std::shared_ptr<engine::JobDefinition> built_in_body(const FlowCall& call, const CheckJob& check,
                                                     std::string_view operation,
                                                     const std::string& subject) {
  const std::string type = string_field(operation, "step");
  if (type != engine::multi_wait_type && type != engine::send_step_type) return nullptr;
  for (const char* option : {"retry", "timeout", "heartbeat", "compensate", "secrets", "runs_on"}) {
    const std::string_view value = text::child(operation, option);
    if (value.empty() || value == "null") continue;
    refuse_as_bug(subject + " has " + option + ", but takes only id and within; remove it");
  }
  std::string args = text::without_blanks(text::child(operation, "args"));
  if (!args.starts_with('{')) refuse_as_bug(subject + " has no args; pass an object");
  engine::StepTypeSnapshot snapshot = built_in_snapshot();
  if (type == engine::multi_wait_type) {
    const bool is_in_race = text::child(operation, engine::MultiWait::race_field) == "true";
    args = checked_wait_arguments(std::move(args), is_in_race, subject);
    snapshot.read_only = engine::ReadOnly{};
  } else {
    static_cast<void>(checked_send(call, check, args, subject));
  }
  auto body = std::make_shared<engine::JobDefinition>(
      engine::JobDefinition{.name = call.request.step, .tenant = call.request.tenant});
  body->steps.push_back({.id = type.substr(type.rfind('.') + 1),
                         .type = type,
                         .args = text::JsonText(std::move(args)),
                         .snapshot = std::move(snapshot)});
  body->enclosure = engine::Enclosure{.catches = {{.in_doubt = true}}};
  return body;
}

}  // namespace stepd::flow
