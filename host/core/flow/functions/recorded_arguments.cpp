#include "host/core/flow/functions/recorded_arguments.hpp"

#include <algorithm>
#include <memory>

#include "base/json/json_cursor.hpp"
#include "base/json/without_fields.hpp"
#include "host/core/flow/functions/map_operation.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/rules/multi_wait.hpp"

namespace stepd::flow {
namespace {

/// Removes the escapes that the arguments got for the job format. A secret stays a reference.
void append_unescaped(std::string& json, std::string_view value) {
  const bool is_object = value.starts_with('{');
  const bool has_parts = is_object || value.starts_with('[');
  if (!has_parts || value.find(R"("$literal")") == std::string_view::npos) {
    json += value;
    return;
  }
  if (const auto literal = is_object ? text::child(value, "$literal") : ""; !literal.empty()) {
    json += literal;
    return;
  }
  json += value.front();
  text::JsonCursor cursor(value);
  cursor.open();
  for (bool is_first = true; cursor.more(); is_first = false) {
    if (!is_first) json += ',';
    if (is_object) json.append(cursor.key()) += ':';
    append_unescaped(json, cursor.take());
  }
  json += is_object ? '}' : ']';
}

/// Returns null if the operation's job has been removed.
std::shared_ptr<const engine::JobDefinition> recorded_body(storage::Reader& reader,
                                                           storage::StepOfJob step,
                                                           const FunctionState& state,
                                                           const KeptHistory& kept,
                                                           std::uint32_t number) {
  const std::string key = std::to_string(number);
  const auto held = std::ranges::find(state.held.spawns, key, &engine::Spawn::key);
  if (held != state.held.spawns.end()) return held->definition;
  const auto child = reader.child(step.job, {.step = step.step, .key = key});
  if (!child && number >= kept.operations.size()) return nullptr;
  const auto loaded = reader.find(child ? child->job : kept.operations[number].job);
  // An import may have given a removed job's id to another tenant (R3).
  return loaded && !loaded->imported_at ? engine::fold(*loaded).definition : nullptr;
}

void append_arguments(std::string& json, const engine::JobDefinition& body) {
  const engine::StepDefinition& step = body.steps.front();
  const bool has_own_args = body.workflow || is_map(body);
  const text::JsonText& args = has_own_args ? body.args : step.args;
  json += R"(,"args":)";
  if (engine::is_multi_wait(body)) {
    json += text::without_fields(args.view(), [](std::string_view name) {
      return text::stands_for(name, engine::MultiWait::race_field);
    });
  } else if (has_own_args || !step.args_have_references) {
    json += args.empty() ? "{}" : args.view();
  } else {
    append_unescaped(json, args.view());
  }
}

}  // namespace

RecordedArguments recorded_arguments(storage::Reader& reader, storage::StepOfJob step,
                                     const FunctionState& state,
                                     std::span<const std::uint32_t> operations,
                                     std::size_t bytes_max) {
  RecordedArguments read;
  const KeptHistory kept = state.kept != nullptr ? KeptHistory::from(*state.kept) : KeptHistory{};
  for (std::size_t bytes = 0; read.count < operations.size() && bytes < bytes_max; ++read.count) {
    const std::size_t begin = read.json.size();
    const std::string key = std::to_string(operations[read.count]);
    read.json.append(read.count == 0 ? "" : ",").append(R"({"operation":)") += key;
    if (const auto body = recorded_body(reader, step, state, kept, operations[read.count]))
      append_arguments(read.json, *body);
    read.json += '}';
    bytes += engine::whole_size(std::string_view(read.json).substr(begin));
  }
  return read;
}

text::JsonText with_arguments(const text::JsonText& turn, std::string_view elements) {
  std::string json = turn.text();
  json.pop_back();
  return text::JsonText(json.append(R"(,"arguments":[)").append(elements) + "]}");
}

}  // namespace stepd::flow
