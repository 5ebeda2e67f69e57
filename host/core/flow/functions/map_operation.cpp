#include "host/core/flow/functions/map_operation.hpp"

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/operation.hpp"

namespace stepd::flow {

std::string job_of_map(const FlowCall& call, std::string_view operation,
                       const std::string& subject) {
  const auto is_absent = [](std::string_view value) { return value.empty() || value == "null"; };
  for (const char* option : {"compensate", "secrets"}) {
    if (is_absent(text::child(operation, option))) continue;
    refuse_as_bug(subject + " has " + option + ", which flow.map does not take; map a function " +
                  "that runs the step with them");
  }
  std::string job = R"({"name":)" + text::in_quotes(call.request.step);
  job += R"(,"args":{"items":[]},"steps":[{"id":"map","for_each":{"$ref":"/args/items"},)"
         R"("args":{"$ref":"/item"})";
  const auto copy = [&](std::string_view object, std::string_view field) {
    const std::string_view value = text::child(object, field);
    if (!is_absent(value)) job.append(",\"").append(field).append("\":") += value;
  };
  copy(text::child(operation, "map"), "parallel");
  for (const char* field : {"step", "workflow", "retry", "timeout", "heartbeat", "runs_on"}) {
    copy(operation, field);
  }
  return job + "}]}";
}

text::JsonText arguments_of_map(const FlowCall& call, std::string_view operation,
                                const std::string& subject) {
  constexpr std::size_t items_max = 100'000;
  const std::string_view args = text::child(operation, "args");
  const std::string_view items = text::child(args, "items");
  if (!items.starts_with('[')) refuse_as_bug(subject + " has no items; pass a list");
  if (args.size() > call.limits.args_bytes_max) {
    refuse_as_bug(subject + " has items of more than " +
                  std::to_string(call.limits.args_bytes_max) +
                  " bytes, the limit; pass ids or references instead");
  }
  text::JsonCursor cursor(items);
  cursor.open();
  for (std::size_t index = 0; cursor.more(); ++index) {
    if (index == items_max) {
      refuse_as_bug(subject + " has more than 100000 items, the limit; map a function over " +
                    "batches of them");
    }
    if (cursor.take().starts_with('{')) continue;
    refuse_as_bug("item " + std::to_string(index) + " of " + subject +
                  " is no object; pass the step's arguments as each item");
  }
  return text::JsonText(text::without_blanks(args));
}

}  // namespace stepd::flow
