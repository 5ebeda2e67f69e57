#include "host/core/call/child_json.hpp"

#include "base/json/json_cursor.hpp"
#include "model/names.hpp"

namespace stepd::plugin {
using text::in_quotes;

std::string json_of(const ChildNow& child) {
  std::string text = R"({"key":)" + in_quotes(child.key) + R"(,"job":)" +
                     in_quotes(engine::to_text(child.job)) + R"(,"number":)" +
                     std::to_string(child.number);
  if (!child.outcome) return text + R"(,"state":null,"output":null,"error":null})";
  const engine::ChildOutcome& outcome = *child.outcome;
  text += R"(,"state":)" + in_quotes(engine::name_of(outcome.word)) + R"(,"output":)";
  text += outcome.output.empty() ? "null" : outcome.output.text();
  if (outcome.error == engine::Error{}) return text + R"(,"error":null})";
  return text + R"(,"error":{"code":)" + in_quotes(outcome.error.code) + R"(,"message":)" +
         in_quotes(outcome.error.message) + "}}";
}

}  // namespace stepd::plugin
