#include "base/json/json_writer.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/features/routes.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

/// Returns the fields that a step type has both in a list and alone.
template <class Summary>
Summary step_type_summary(const engine::StepType& type) {
  Summary summary{.type = type.name,
                  .version = type.version,
                  .kind = std::string(engine::name_of(type.kind)),
                  .title = unless_empty(type.title),
                  .plugin = type.plugin,
                  .workflow_function = if_true(type.is_function),
                  .elsewhere = if_true(type.elsewhere)};
  if (type.is_of_workers()) summary.workers = type.pool == engine::PoolState::serving;
  return summary;
}

/// Returns a boolean, or an object with the argument's values for which a call only reads.
api::Json read_only_field(const std::optional<engine::ReadOnly>& read_only) {
  if (!read_only || read_only->argument.empty()) return api::Json(read_only ? "true" : "false");
  std::string out;
  text::JsonWriter json(out);
  json.begin_object();
  json.key(read_only->argument);
  json.begin_array();
  for (const std::string& value : read_only->values) json.text(value);
  json.end_array();
  json.end_object();
  return api::Json(std::move(out));
}

}  // namespace

api::StepTypes list_step_types(const Scope& scope, const api::ListStepTypesRequest&) {
  const auto catalogue = scope.host.catalogue();
  api::StepTypes list;
  for (const auto& [name, type] : catalogue->types) {
    list.step_types.push_back(step_type_summary<api::StepTypesStepType>(type));
  }
  return list;
}

api::StepType show_step_type(const Scope& scope, const api::ShowStepTypeRequest& request) {
  const auto catalogue = scope.host.catalogue();
  const engine::StepType* type = catalogue->find(request.subject);
  if (type == nullptr) {
    refuse(404, "no_such_step_type",
           "no plugin, step server or worker offers the step type " + request.subject +
               " (see: GET /v1/step-types, and GET /v1/plugins for refused files)");
  }
  // These policies apply where a job gives none of its own.
  const engine::StepTypeSnapshot in_force = engine::snapshot_of(*type, {}, scope.settings.defaults);
  auto details = step_type_summary<api::StepType>(*type);
  details.description = unless_empty(type->description);
  details.args_schema = type->args_schema;
  details.output_schema = type->output_schema;
  details.retry = policy_field(in_force.retry);
  details.compensate_retry = policy_field(in_force.compensate_retry);
  details.timeout = unless_zero(type->timeout);
  details.heartbeat = unless_zero(type->heartbeat);
  details.compensate_timeout = unless_zero(type->compensate_timeout);
  if (type->connector) details.request_timeout = unless_zero(type->connector->timeout);
  details.outage = unless_zero(type->outage);
  details.probe = type->offers_probe;
  details.not_repeatable = type->not_repeatable;
  details.read_only = read_only_field(type->read_only);
  details.message_saga = type->message_saga;
  return details;
}

}  // namespace stepd::http
