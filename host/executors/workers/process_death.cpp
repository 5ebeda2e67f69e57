#include "host/executors/workers/process_death.hpp"

#include <algorithm>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/call/json_object.hpp"
#include "model/names.hpp"

namespace stepd::workers {
namespace {

std::string last_output_lines(std::string_view output) {
  constexpr std::size_t output_bytes_kept = 4096;
  output = output.substr(0, output.find_last_not_of('\n') + 1);
  if (output.size() > output_bytes_kept) {
    output.remove_prefix(output.size() - output_bytes_kept);
    if (const auto end = output.find('\n'); end != std::string_view::npos)
      output.remove_prefix(end + 1);
  }
  return text::readable(output, 2 * output_bytes_kept);
}

text::JsonText exit_details(const Message& result) {
  constexpr std::size_t details_bytes_max = std::size_t{256} << 10U;
  const std::string_view own = result.json("details");
  if (own.size() <= details_bytes_max &&
      plugin::is_json_object(own, plugin::call_limits::log_fields_depth_max)) {
    return text::JsonText(std::string(own));
  }
  boost::json::object details;
  if (const std::string signal = result.string("signal"); !signal.empty()) {
    details["signal"] = text::readable(signal, plugin::call_limits::code_bytes_max);
  }
  if (const auto status = result.integer("exit_status", -Message::integer_max))
    details["exit_status"] = *status;
  return details.empty() ? text::JsonText() : text::JsonText(boost::json::serialize(details));
}

/// The code is that of a call which has obeyed the same `stop`.
engine::Error error_of_kill(engine::StopCause cause, const std::string& message) {
  return {cause == engine::StopCause::timed_out ? "timed_out" : "stopped",
          "the call was asked to stop (" + std::string(engine::name_of(cause)) + "): " + message};
}

engine::Outcome outcome_of_death(std::string word, const std::string& message,
                                 const DyingCall& call) {
  using Kind = engine::OutcomeKind;
  if (word == "suspect" && call.is_isolated) word = call.stop_cause ? "killed" : "crashed";
  if (word == "lost") return {.kind = Kind::lost, .error = {word, message}};
  if (word == "crashed")
    return {.kind = Kind::crashed, .error = {word, message}, .is_suspect = true};
  if (word == "killed" && call.stop_cause) {
    return {.kind = Kind::cancelled,
            .error = error_of_kill(*call.stop_cause, message),
            .is_suspect = true};
  }
  // A call that has overrun uses an attempt, so its error must name that cause first.
  if (word == "interrupted" && (call.stop_cause == engine::StopCause::timed_out ||
                                call.stop_cause == engine::StopCause::silent)) {
    return {.kind = Kind::interrupted, .error = error_of_kill(*call.stop_cause, message)};
  }
  return {.kind = Kind::interrupted,
          .error = {"interrupted", message},
          .is_suspect = word == "suspect"};
}

}  // namespace

std::optional<ProcessDeath> read_death(const Message& result, const DyingCall& call,
                                       runtime::CallSecrets& secrets) try {
  const std::string word = result.string("outcome");
  const bool is_explained =
      word == "interrupted" && !result.string("message").empty() && result.string("code").empty();
  if (word != "crashed" && word != "suspect" && word != "killed" && word != "lost" &&
      !is_explained) {
    return std::nullopt;
  }
  // Secrets are hidden before a text is shortened, which could leave a part of one.
  const std::string message = text::readable(secrets.blotted(result.string("message")),
                                             plugin::call_limits::message_bytes_max);
  ProcessDeath death{.outcome = outcome_of_death(
                         word, message.empty() ? "the step's process has ended" : message, call),
                     .output = last_output_lines(secrets.blotted(result.string("stderr"))),
                     .is_own_output = call.is_isolated || word == "crashed"};
  death.outcome.error.details = exit_details(result);
  return death;
} catch (const BadMessage&) {
  return std::nullopt;
}

}  // namespace stepd::workers
