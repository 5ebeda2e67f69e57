#include "host/features/jobs/labels/operation_label.hpp"

#include <array>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/flow/functions/map_operation.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "host/features/jobs/labels/argument_summary.hpp"

namespace stepd::http {
namespace {

struct BundledOperation {
  std::string_view type;
  std::string_view verb;
  std::string_view argument;  // Its value follows the verb.
};

constexpr auto bundled_operations =
    std::to_array<BundledOperation>({{"wait.event", "event", "key"},
                                     {"wait.sleep", "sleep", "time"},
                                     {"wait.until", "sleep until", "time"},
                                     {"message.publish", "publish", "type"},
                                     {engine::send_step_type, "send", "key"},
                                     {engine::call_step_type, "call", "key"}});

std::string label_of_multi_wait(std::string_view args) {
  const auto wait = std::get<engine::MultiWait>(engine::parse_multi_wait(args));
  std::string keys;
  for (const std::string& key : wait.keys) keys.append(keys.empty() ? "" : ", ") += key;
  return (wait.limit == 1 ? "event " : "events ") + keys;
}

}  // namespace

std::string operation_label(std::string_view name, const engine::JobDefinition& body) {
  constexpr std::size_t value_bytes_max = 80;
  const engine::StepDefinition& step = body.steps.front();
  std::string target = (flow::is_map(body) ? "map " : "") + flow::target_of(body);
  if (!name.starts_with(target + '#')) return std::string(name);
  if (engine::is_multi_wait(body)) {
    return text::readable(label_of_multi_wait(step.args.view()), 2 * value_bytes_max);
  }
  for (const auto& [type, verb, argument] : bundled_operations) {
    const std::string_view value = type == target ? text::child(step.args.view(), argument) : "";
    if (!value.starts_with('"')) continue;
    const std::string given = text::unquoted(value);
    // The packages send a duration in milliseconds.
    const auto span = type == "wait.sleep" ? text::parse_span(given) : std::nullopt;
    return std::string(verb) + ' ' +
           (span ? text::to_text(*span) : text::readable(given, value_bytes_max));
  }
  return target;
}

bool is_wait(const engine::JobDefinition& body) {
  return engine::is_multi_wait(body) ||
         (!body.workflow && body.steps.front().type.starts_with("wait."));
}

text::JsonText operation_summary(const engine::JobState& body, const engine::Catalogue& catalogue) {
  if (!is_wait(*body.definition)) return argument_summary(*body.definition, catalogue);
  std::string_view event = body.steps.front().output.view();
  if (engine::is_multi_wait(*body.definition)) {
    const std::string_view events = text::child(event, "events");
    if (!text::child(events, "1").empty()) return summary_of(events);
    event = text::child(events, "0");
  }
  return summary_of(text::child(event, "data"));
}

}  // namespace stepd::http
