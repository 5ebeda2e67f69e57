#include "host/core/runtime/plugin_turns.hpp"

#include <optional>
#include <set>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/recorded_arguments.hpp"
#include "host/core/flow/functions/turn_answer.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/large_value.hpp"

namespace stepd::runtime {
namespace {

/// A replay costs less than a thread until a function has so many operations, or so many bytes of
/// arguments and history.
constexpr unsigned long long_operations = 20;
constexpr std::size_t long_bytes = std::size_t{64} << 10U;
/// Functions that end elsewhere leave their entries behind.
constexpr std::size_t kept_max = 4096;

/// Returns the field by which the answer asks for something, or an empty text.
std::string_view asked_in(const engine::Outcome& answer, std::string_view field) {
  if (!engine::is_workflow_changed(answer.kind, answer.error)) return {};
  return text::child(answer.turn.view(), field);
}

text::JsonText with_fields(std::string turn, std::string_view fields, std::string_view value = {}) {
  turn.pop_back();
  return text::JsonText(std::move(turn.append(",").append(fields).append(value) += '}'));
}

/// Returns nothing if the plugin no longer has the function. It still has the arguments, which
/// are only sent again for the sake of their secrets, since these must be redacted.
std::optional<engine::Outcome> resume(engine::CallRequest request, const PluginTurns::Call& call) {
  request.turn = with_fields(request.turn.text(), R"("keep":true)");
  if (request.secrets.empty()) {
    request.args = text::JsonText("{}");
    request.unchecked_schema = {};
  }
  engine::Outcome answer = call(request);
  if (!asked_in(answer, "history").empty()) return std::nullopt;
  return answer;
}

/// Each repetition gives at least one operation that the plugin has not had, so they come to an
/// end.
engine::Outcome compare_arguments(engine::CallRequest& request,
                                  const PluginTurns::ReadHistory& read,
                                  const PluginTurns::Call& call) {
  const text::JsonText turn = request.turn;
  for (std::set<std::string> compared;;) {
    engine::Outcome answer = call(request);
    const std::string_view asked = asked_in(answer, "arguments");
    if (asked.empty()) return answer;
    std::string elements;
    for (const std::string& each : compared)
      elements += R"(,{"fits":true,"operation":)" + each + '}';
    const std::size_t compared_before = compared.size();
    const std::string recorded = read(asked);
    if (recorded.empty()) return answer;
    text::JsonCursor cursor(text::child(recorded, "arguments"));
    for (cursor.open(); cursor.more();) {
      const std::string_view element = cursor.take();
      if (compared.emplace(text::child(element, "operation")).second)
        elements.append(",") += element;
    }
    if (compared.size() == compared_before) return answer;
    request.turn = flow::with_arguments(turn, std::string_view(elements).substr(1));
  }
}

engine::Outcome replay(engine::CallRequest& request, unsigned long operations,
                       const PluginTurns::ReadHistory& read, const PluginTurns::Call& call) {
  const std::string history = operations == 0 ? R"({"operations":[],"results":[]})" : read({});
  if (history.empty()) return {.kind = engine::OutcomeKind::not_started};
  const bool is_long =
      operations >= long_operations ||
      engine::whole_size(request.args.view()) + engine::whole_size(history) >= long_bytes;
  // A retry runs on the call's own thread, where a bug gets its stack trace and a crash its blame.
  const bool keeps = is_long && request.attempt == 1;
  request.turn = with_fields(request.turn.text(),
                             keeps ? R"("keep":true,"history":)" : R"("history":)", history);
  return compare_arguments(request, read, call);
}

}  // namespace

engine::Outcome PluginTurns::run(engine::CallRequest request, const ReadHistory& read,
                                 const Call& call) {
  const auto [cache, count] = text::fields_named(request.turn.view(), "cache", "operations");
  const unsigned long operations = std::stoul(std::string(count));
  std::optional<engine::Outcome> answer;
  if (!cache.empty() && take_kept(cache, request.module)) answer = resume(request, call);
  if (!answer) answer = replay(request, operations, read, call);
  if (answer->kind == engine::OutcomeKind::suspended) note_kept(*answer, request.module);
  return *std::move(answer);
}

bool PluginTurns::take_kept(std::string_view cache, const engine::ModuleHash& build) {
  const std::scoped_lock lock(mutex_);
  const auto found = kept_.find(cache);
  return found != kept_.end() && kept_.extract(found).mapped() == build;
}

void PluginTurns::note_kept(const engine::Outcome& answer, const engine::ModuleHash& build) {
  const auto [cache, kept] = text::fields_named(answer.turn.view(), "cache", "kept");
  if (kept != "true" || cache.size() > flow::cache_bytes_max) return;
  const std::scoped_lock lock(mutex_);
  if (kept_.size() == kept_max) kept_.clear();
  kept_.emplace(cache, build);
}

}  // namespace stepd::runtime
