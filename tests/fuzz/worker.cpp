/// The input is one message of a worker.

#include <string>

#include "base/json/json_check.hpp"
#include "host/executors/workers/call_messages.hpp"
#include "host/executors/workers/hello.hpp"
#include "tests/fuzz/fuzz_target.hpp"
#include "tests/fuzz/reference_json.hpp"

namespace stepd::fuzz {
namespace {

using workers::Message;

constexpr engine::Limits result_limits{.output_bytes_max = 128, .json_depth_max = 8};

std::optional<Message> message_in(std::string_view line) try {
  return Message(line);
} catch (const workers::BadMessage&) {
  return std::nullopt;
}

void compare_fields(const Message& message, const boost::json::object& expected,
                    std::string_view line) {
  for (const auto& field : expected) {
    const std::string_view name = field.key();
    const boost::json::value& value = field.value();
    // A Message does not decode escapes in the names of fields.
    const bool may_be_escaped = message.json(name).empty() || name.find('\\') != std::string::npos;
    if (may_be_escaped && line.find('\\') != std::string::npos) continue;
    require(reference_json(message.json(name)) == value, "a field has the value that was sent");
    if (!value.is_string()) continue;
    const std::string decoded = message.string(name);
    require(decoded == std::string_view(value.get_string()), "a string is decoded correctly");
    const std::string written = workers::MessageWriter("log").string("text", decoded).take();
    require(written.find('\n') == std::string::npos && Message(written).string("text") == decoded,
            "a string is written on one line and is read back unchanged");
  }
}

void check_hello(const Message& message) try {
  const workers::Grant grant{.prefixes = std::vector<std::string>{"shop.", "step"}};
  const workers::Hello hello = workers::read_hello(message, grant, {});
  require(hello.slots >= 1 && hello.slots <= workers::slots_max, "the slots are within the limit");
  require(!hello.name.empty() && is_utf8(hello.name), "a worker has a name in UTF-8");
  for (const engine::StepType& type : hello.types) {
    require(type.name.starts_with("shop.") || type.name.starts_with("step"),
            "a worker offers only the types that its token allows");
    require(!type.name.starts_with("stepd."), "a worker offers no reserved type");
    require(reference_json(type.args_schema.view()) && reference_json(type.output_schema.view()),
            "schemas are JSON");
  }
  for (const std::string& warning : hello.warnings) require(is_utf8(warning), "a warning is UTF-8");
} catch (const workers::Refusal& refusal) {
  require(is_utf8(refusal.what()), "a refusal is UTF-8");
}

void check_result(const Message& message, engine::Phase phase) {
  engine::CallRequest request;
  request.type = "shop.total";
  request.phase = phase;
  request.is_function = phase == engine::Phase::execute;
  const engine::Outcome outcome = workers::outcome_of(message, request, result_limits, {});
  require(outcome.output.view().size() <= result_limits.output_bytes_max,
          "an output is within its limit");
  require(is_utf8(outcome.error.code) && is_utf8(outcome.error.message), "an error is UTF-8");
  require(
      outcome.kind != engine::OutcomeKind::succeeded || message.string("outcome") == "succeeded",
      "a call succeeds only if the worker says so");
  require(phase != engine::Phase::probe || outcome.messages.empty(), "a probe publishes nothing");
  std::vector stored{outcome.output.view(), outcome.error.details.view(), outcome.turn.view()};
  for (const engine::Publish& published : outcome.messages) {
    require(is_utf8(published.id) && is_utf8(published.correlation), "message ids are UTF-8");
    stored.insert(stored.end(), {published.body.view(), published.headers.view()});
  }
  const std::string_view checkpoint = message.json("checkpoint");
  if (!checkpoint.empty() && !workers::checkpoint_fault(checkpoint, result_limits)) {
    stored.push_back(checkpoint);
  }
  for (const std::string_view json : stored) {
    require(json.empty() || reference_json(json), "only valid JSON is stored");
  }
}

}  // namespace

void check_input(std::string_view input) {
  // The WebSocket refuses other text, and the hub divides a frame into lines.
  if (!is_utf8(input)) return;
  const std::string_view line = input.substr(0, input.find('\n'));
  const auto message = message_in(line);
  const auto expected = reference_json(line);
  if (expected && expected->is_object() && !text::find_fault(line, 100)) {
    require(message || expected->get_object().size() > 1000, "a valid object is accepted");
    if (message) compare_fields(*message, expected->get_object(), line);
  }
  if (!message) return;
  if (message->json("outcome").empty()) return check_hello(*message);
  using enum engine::Phase;
  for (const engine::Phase phase : {execute, compensate, probe}) check_result(*message, phase);
}

}  // namespace stepd::fuzz
