#include "host/features/jobs/render.hpp"
#include "host/features/plugins/plugin_control.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {

Answer list_plugins(const Scope& scope, Request&) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("plugins");
  json.begin_array();
  for (const plugin::PluginLine& line : scope.host.plugins()) write_plugin(json, line);
  json.end_array();
  if (const PluginControl* plugins = scope.settings.plugins) {
    json.member("staging_folder", plugins->staging_folder().string());
  }
  json.end_object();
  return reply;
}

Answer list_step_types(const Scope& scope, Request&) {
  const auto catalogue = scope.host.catalogue();
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("step_types");
  json.begin_array();
  for (const auto& [name, type] : catalogue->types)
    write_step_type(json, type, Detail::line, scope.settings.defaults);
  json.end_array();
  json.end_object();
  return reply;
}

Answer show_step_type(const Scope& scope, Request& request) {
  const auto catalogue = scope.host.catalogue();
  const engine::StepType* type = catalogue->find(request.subject);
  if (type == nullptr) {
    refuse(404, "no_such_step_type",
           "no plugin, step server or worker offers the step type " + request.subject +
               " (see: GET /v1/step-types, and GET /v1/plugins for refused files)");
  }
  Reply reply;
  JsonWriter json(reply.body);
  write_step_type(json, *type, Detail::whole, scope.settings.defaults);
  return reply;
}

}  // namespace stepd::http
