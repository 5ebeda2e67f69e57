#include "host/core/runtime/stored_workflows.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/type_settings.hpp"
#include "model/damage.hpp"

namespace stepd::runtime {

std::optional<engine::WorkflowText> WorkflowReads::find(const engine::WorkflowName& name) {
  const auto known = std::ranges::find(reads_, name, &Read::first);
  if (known != reads_.end()) return known->second;
  return reads_.emplace_back(name, find_workflow(reader_, tenant_, name)).second;
}

bool WorkflowReads::are_consistent() const {
  const auto version = [](const auto& found) { return found ? found->version : 0; };
  return reads_.empty() || std::all_of(reads_.begin(), reads_.end() - 1, [&](const Read& read) {
           return version(read.second) == version(find_workflow(reader_, tenant_, read.first));
         });
}

engine::DefinitionKey function_key(const std::string& name) {
  return {{}, engine::DefinitionKind::function, name, 1};
}

text::JsonText workflow_of_function(const engine::StepType& function) {
  const std::string& name = function.name;
  const std::string last_word = name.substr(name.rfind('.') + 1);
  std::string json = R"({"kind":"workflow","name":)" + text::in_quotes(name);
  if (!function.args_schema.empty()) {
    json.append(R"(,"args_schema":)").append(function.args_schema.view());
  }
  json += engine::workflow_fields_of(function);
  json.append(R"(,"steps":[{"id":)").append(text::in_quotes(last_word.empty() ? name : last_word));
  json.append(R"(,"step":)").append(text::in_quotes(name));
  return text::JsonText(json + R"(,"args":{"$ref":"/args"}}]})");
}

std::optional<engine::StoredDefinition> function_row(storage::Reader& reader,
                                                     const engine::WorkflowName& name) {
  if (name.version > 1) return std::nullopt;
  auto row = reader.definition(function_key(name.name));
  if (row && row->deleted_at) row.reset();
  return row;
}

std::optional<engine::StoredDefinition> workflow_row(storage::Reader& reader,
                                                     const std::string& tenant,
                                                     const engine::WorkflowName& name) {
  constexpr engine::DefinitionKind kind = engine::DefinitionKind::workflow;
  auto row = reader.definition({tenant, kind, name.name, name.version});
  if (row && !row->deleted_at) return row;
  if (name.version != 0 && reader.definition({tenant, kind, name.name})) return std::nullopt;
  return function_row(reader, name);
}

std::optional<engine::WorkflowText> find_workflow(storage::Reader& reader,
                                                  const std::string& tenant,
                                                  const engine::WorkflowName& name) {
  auto row = workflow_row(reader, tenant, name);
  if (!row) return std::nullopt;
  return engine::WorkflowText{row->key.version, std::move(row->content), row->damaged};
}

engine::ParsedJob parse_with_workflows(std::string_view text, const engine::Limits& limits,
                                       storage::Reader& reader, const std::string& tenant) {
  WorkflowReads reads(reader, tenant);
  return parse_with_workflows(text, limits, reads);
}

engine::ParsedJob parse_with_workflows(std::string_view text, const engine::Limits& limits,
                                       WorkflowReads& reads) {
  constexpr int tries_max = 10;
  constexpr std::size_t kept_max = 16;  // Each new read checks all earlier ones again.
  if (reads.count() > kept_max) reads.forget();
  for (int tries = 1;; ++tries) {
    const std::size_t known = reads.count();
    engine::ParsedJob parsed = engine::parse_job(
        text, limits, [&reads](const engine::WorkflowName& name) { return reads.find(name); });
    if (tries == tries_max || reads.count() == known || reads.are_consistent()) return parsed;
    reads.forget();
  }
}

engine::QueueLookup stored_queues(storage::Reader& reader, const std::string& tenant) {
  return engine::QueueLookup([&reader, &tenant](const std::string& name) {
    auto row = reader.definition({tenant, engine::DefinitionKind::queue, name});
    if (row && row->damaged) throw engine::damage_of(row->key);
    return row ? std::optional(std::move(row->content)) : std::nullopt;
  });
}

bool offers_function(const engine::Catalogue& catalogue, const std::string& name) {
  const engine::StepType* type = catalogue.find(name);
  return type != nullptr && type->is_function && type->pool != engine::PoolState::vacant &&
         !engine::is_method(*type);
}

}  // namespace stepd::runtime
