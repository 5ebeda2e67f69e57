#include "host/core/call/message_functions.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/call/call_frame.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/definition/message_check.hpp"
#include "model/message.hpp"

namespace stepd::plugin {
namespace {

using namespace call_limits;
using std::chrono::milliseconds;

/// The body of a message that has made a job of this step alone is the step's arguments.
std::string_view body_of(const engine::Letter& letter, const CallContext& call) {
  if (!letter.body.empty()) return letter.body.view();
  const auto is_its = [&letter](const engine::Hears& hears) { return hears.type == letter.type; };
  const bool consumes =
      !call.request.handles_letters && std::ranges::any_of(call.step.type.hears, is_its);
  return consumes ? call.request.args.view() : "null";
}

std::string json_of(const engine::Letter& letter, std::string_view body) {
  const auto at = std::chrono::floor<milliseconds>(letter.at.time_since_epoch()).count();
  std::string text = R"({"id":)" + text::in_quotes(letter.id) + R"(,"type":)" +
                     text::in_quotes(letter.type) + R"(,"correlation":)" +
                     text::in_quotes(letter.correlation) + R"(,"at_unix_ms":)" +
                     std::to_string(at) + R"(,"body":)";
  text += body;
  if (!letter.headers.empty()) text += R"(,"headers":)" + letter.headers.text();
  return text += '}';
}

stepd_str headers_of(const stepd_message& message) {
  return STEPD_HAS(&message, headers_json) ? message.headers_json : stepd_str{};
}

bool is_whole(const stepd_message& message) {
  return STEPD_HAS(&message, body_json) && is_sound(message.name) && is_sound(message.type) &&
         is_sound(message.id) && is_sound(message.correlation) && is_sound(message.to) &&
         is_sound(message.body_json) && is_sound(headers_of(message));
}

engine::Publish wish_of(const stepd_message& message) {
  const auto copy = [](stepd_str text) { return std::string(view(text)); };
  return {.name = copy(message.name),
          .id = copy(message.id),
          .type = copy(message.type),
          .correlation = copy(message.correlation),
          .to = copy(message.to),
          .body = text::JsonText(copy(message.body_json)),
          .headers = text::JsonText(copy(headers_of(message)))};
}

/// A text of a message, and how long it may be. An id may be made of an idempotency key, and a
/// correlation id may be the id of a message.
struct Part {
  const char* what;
  std::string_view text;
  std::size_t names = 1;
};

}  // namespace

std::optional<std::string> fault_of(const engine::Publish& message, const engine::Limits& limits) {
  const Part parts[]{{"name", message.name},
                     {"type", message.type},
                     {"id", message.id, names_in_id},
                     {"correlation", message.correlation, names_in_id},
                     {"to", message.to}};
  for (const auto& [what, text, names] : parts) {
    const std::size_t bytes_max = names * engine::Limits{}.name_bytes_max;
    if (text.size() <= bytes_max && text::utf8_prefix(text) == text.size()) continue;
    return "its " + std::string(what) + " is not UTF-8 of at most " + std::to_string(bytes_max) +
           " bytes";
  }
  // Who is to get it is not known here.
  const auto problems = engine::problems_of(message, {}, limits);
  if (problems.empty()) return std::nullopt;
  const text::Problem& first = problems.front();
  if (first.pointer == "/headers") return "its headers " + first.message;
  if (first.code == "malformed_json") return "its body cannot be kept: " + first.message;
  return first.code == "wrong_type" ? "its body is no object" : first.message;
}

bool ends_chain(const engine::CallRequest& request) {
  return request.letter && request.letter->chain >= engine::message_limits::chain_max;
}

std::size_t timeouts_left(const std::vector<std::string>& set,
                          const std::vector<engine::TimeoutWish>& wishes) {
  const auto is_kept = [&wishes](const std::string& name) {
    return std::ranges::find(wishes, name, &engine::TimeoutWish::name) == wishes.end();
  };
  const auto sets = [](const engine::TimeoutWish& wish) { return wish.span.has_value(); };
  return static_cast<std::size_t>(std::ranges::count_if(set, is_kept) +
                                  std::ranges::count_if(wishes, sets));
}

stepd_status letter(stepd_context* context, stepd_str* json) {
  if (json == nullptr) return STEPD_INVALID;
  return in_call(context, [json](CallContext& call) {
    const auto& letter = call.request.letter;
    if (!letter) return STEPD_NONE;
    *json = call.lend_text(json_of(*letter, body_of(*letter, call)));
    return STEPD_OK;
  });
}

stepd_status publish(stepd_context* context, const stepd_message* message, stepd_str* refusal) {
  if (message == nullptr || refusal == nullptr) return STEPD_INVALID;
  return in_call(context, [=](CallContext& call) -> stepd_status {
    const auto refuse = [&call, refusal](std::string why) {
      *refusal = call.lend_text(std::move(why));
      return STEPD_INVALID;
    };
    if (call.request.phase == engine::Phase::probe) return refuse("a probe publishes nothing");
    if (ends_chain(call.request)) {
      return refuse("it would be one more in a chain of " +
                    std::to_string(engine::message_limits::chain_max) +
                    " messages, each published by handling the one before; retry the parked job to "
                    "allow as many more, or break the chain with a time-out");
    }
    if (!is_whole(*message)) return refuse("its struct_size is too small, or a text has no bytes");
    if (message->body_json.len > engine::message_limits::body_bytes_max) return STEPD_TOO_BIG;
    engine::Publish wish = wish_of(*message);
    if (auto fault = fault_of(wish, call.limits)) return refuse(*std::move(fault));
    const std::lock_guard lock(call.answer_mutex);
    return call.answer.add_message(std::move(wish));
  });
}

stepd_status set_timeout(stepd_context* context, stepd_str name, std::int64_t ms) {
  if (!is_key(name) || ms < -1 || ms > span_ms_max) return STEPD_INVALID;
  return in_call(context, [=](CallContext& call) -> stepd_status {
    if (!call.request.handles_letters) return STEPD_INVALID;
    engine::TimeoutWish wish{.name = std::string(view(name))};
    if (ms >= 0) wish.span = milliseconds(ms);
    const std::lock_guard lock(call.answer_mutex);
    return call.answer.set_timeout(std::move(wish), call.request.timeouts);
  });
}

}  // namespace stepd::plugin
