#include "host/api/labels/operation_label.hpp"

#include <array>

#include "host/api/labels/argument_summary.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/span.hpp"
#include "host/text/utf8.hpp"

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
                                     {"message.publish", "publish", "type"}});

}  // namespace

std::string operation_label(std::string_view name, const engine::JobDefinition& body) {
  constexpr std::size_t value_bytes_max = 80;
  const engine::StepDefinition& step = body.steps.front();
  const std::string& target = body.workflow ? body.workflow->name : step.type;
  if (!name.starts_with(target + '#')) return std::string(name);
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
  return !body.workflow && body.steps.front().type.starts_with("wait.");
}

void write_operation_label(JsonWriter& json, std::string_view name, const engine::JobState& body,
                           const engine::Catalogue& catalogue) {
  json.member("label", operation_label(name, *body.definition));
  const std::string_view output = body.steps.front().output.view();
  json.member("summary", is_wait(*body.definition)
                             ? summary_of(output.empty() ? "" : text::child(output, "data"))
                             : argument_summary(*body.definition, catalogue));
}

}  // namespace stepd::http
