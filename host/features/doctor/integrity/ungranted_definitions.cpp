#include "host/features/doctor/integrity/ungranted_definitions.hpp"

#include <boost/json/value.hpp>
#include <optional>

#include "base/json/json_value.hpp"

namespace stepd::daemon {
namespace {

/// A step or a compensation may stand at any depth of a document.
std::optional<text::Problem> first_refusal(const boost::json::value& value,
                                           const engine::Grants& grants, std::string_view tenant) {
  if (const auto* list = value.if_array()) {
    for (const auto& each : *list) {
      if (auto refusal = first_refusal(each, grants, tenant)) return refusal;
    }
  }
  const auto* object = value.if_object();
  if (object == nullptr) return std::nullopt;
  const auto* type = object->if_contains("step");
  if (type != nullptr && type->is_string() && object->contains("args")) {
    const std::string args = text::text_of(object->at("args"));
    if (auto refusal = grant_refusal(grants, tenant, type->get_string(), args)) return refusal;
  }
  for (const auto& member : *object) {
    if (auto refusal = first_refusal(member.value(), grants, tenant)) return refusal;
  }
  return std::nullopt;
}

}  // namespace

std::vector<UngrantedDefinition> ungranted_definitions(storage::Reader& reader,
                                                       const engine::Grants& grants) {
  using enum engine::DefinitionKind;
  std::vector<UngrantedDefinition> found;
  if (grants.empty()) return found;
  for (const auto kind : {workflow, schedule, subscription}) {
    for (const engine::StoredDefinition& row : reader.definitions_of_kind(kind)) {
      if (row.damaged) continue;
      if (auto refusal = first_refusal(text::value_of(row.content.view()), grants, row.key.tenant))
        found.push_back({row.key, std::move(refusal->message)});
    }
  }
  return found;
}

}  // namespace stepd::daemon
