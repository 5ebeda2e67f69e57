#include "host/operations/openapi.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <string>
#include <string_view>

#include "host/operations/files.hpp"

namespace stepd::operations {
namespace {

namespace json = boost::json;

json::object component(std::string_view kind, std::string_view name) {
  return {{"$ref", "#/components/" + std::string(kind) + "/" + std::string(name)}};
}

/// A schema that is a text names a component, or a document of its own.
json::value schema_of(const json::value& schema) {
  if (!schema.is_string()) return schema;
  const std::string_view name = schema.get_string();
  return name.starts_with('/') ? json::object{{"$ref", name}} : component("schemas", name);
}

/// What is sent either way: all that the entry says, the schema under its content type.
json::object sent(json::object said) {
  if (!said.contains("schema")) return said;  // nothing
  const json::value* type = said.if_contains("type");
  const json::value named = type == nullptr ? json::value("application/json") : *type;  // a copy
  const json::value schema = schema_of(said.at("schema"));
  said.erase("type");
  said.erase("schema");
  said["content"] = json::object{{named.get_string(), json::object{{"schema", schema}}}};
  return said;
}

json::array parameters_of(const json::object& entry, std::string_view path) {
  json::array parameters;
  const auto open = path.find('{');
  if (open != std::string_view::npos) {
    const auto name = path.substr(open + 1, path.find('}') - open - 1);
    parameters.push_back(component("parameters", name));
  }
  const std::string_view tag = entry.at("tag").get_string();
  const bool is_of_tenant = tag != "plugins" && tag != "access" && tag != "host";
  if (is_of_tenant) parameters.push_back(component("parameters", "tenant"));
  const json::value* own = entry.if_contains("parameters");
  if (own == nullptr) return parameters;
  for (const json::value& parameter : own->get_array()) {
    if (parameter.is_string()) {
      parameters.push_back(component("parameters", parameter.get_string()));
      continue;
    }
    json::object whole = parameter.get_object();
    whole.emplace("in", "query");
    parameters.push_back(std::move(whole));
  }
  return parameters;
}

json::object responses_of(const json::object& entry) {
  json::object responses;
  for (const auto& [status, answer] : entry.at("answers").get_object()) {
    responses[status] = answer.is_string() ? component("responses", answer.get_string())
                                           : sent(answer.get_object());
  }
  if (const json::value* refusals = entry.if_contains("refusals")) {
    for (const json::value& status : refusals->get_array()) {
      const std::int64_t number = status.get_int64();
      const std::string_view kind = number == 503   ? "AskAgain"
                                    : number == 507 ? "NoRoom"
                                                    : "Problem";
      responses[std::to_string(number)] = component("responses", kind);
    }
  }
  responses["default"] = component("responses", "Problem");
  return responses;
}

/// Needed where the schema needs a member, or is not that of an object.
json::object body_of(const json::value& said, const json::object& frame) {
  json::object body = sent(said.is_string() ? json::object{{"schema", said}} : said.get_object());
  const json::object& content = body.at("content").get_object().begin()->value().get_object();
  const json::value schema = without_references(content.at("schema"), frame);
  const bool may_be_empty =
      schema.get_object().contains("properties") && !schema.get_object().contains("required");
  if (!may_be_empty) body["required"] = true;
  return body;
}

json::object operation_of(std::string_view id, const json::object& entry, std::string_view path,
                          const json::object& frame) {
  json::object operation{
      {"operationId", id}, {"summary", entry.at("summary")}, {"tags", {entry.at("tag")}}};
  operation["x-role"] = entry.at("role");
  if (const json::value* more = entry.if_contains("description")) operation["description"] = *more;
  json::array parameters = parameters_of(entry, path);
  if (!parameters.empty()) operation["parameters"] = std::move(parameters);
  if (const json::value* body = entry.if_contains("body")) {
    operation["requestBody"] = body_of(*body, frame);
  }
  operation["responses"] = responses_of(entry);
  return operation;
}

std::string lower(std::string text) {
  for (char& letter : text) letter = static_cast<char>(letter | 0x20);
  return text;
}

constexpr std::string_view job_component = "JobToSubmit";

/// Calls `change` with every object in `value`, the outer ones first.
void change_objects(json::value& value, void (*change)(json::object&)) {
  if (json::array* elements = value.if_array()) {
    for (json::value& element : *elements) change_objects(element, change);
  } else if (json::object* object = value.if_object()) {
    change(*object);
    for (auto& member : *object) change_objects(member.value(), change);
  }
}

std::string job_component_of(std::string_view definition) {
  return std::string(job_component) + "_" + std::string(definition);
}

void embed_job_references(json::object& schema) {
  json::value* reference = schema.if_contains("$ref");
  if (reference == nullptr || !reference->is_string()) return;
  constexpr std::string_view definitions = "#/$defs/";
  const std::string target(reference->get_string());
  if (target == "/v1/job.schema.json") {
    *reference = component("schemas", job_component).at("$ref");
  } else if (target.starts_with(definitions)) {
    const std::string name = job_component_of(target.substr(definitions.size()));
    *reference = component("schemas", name).at("$ref");
  }
}

/// openapi-typescript makes a field with a `default` required.
void describe_default(json::object& schema) {
  const json::value* value = schema.if_contains("default");
  json::value* description = schema.if_contains("description");
  if (value == nullptr || description == nullptr) return;
  description->as_string().append(" Default: " + json::serialize(*value) + ".");
  schema.erase("default");
}

/// openapi-typescript takes an object without `properties` for an empty one.
void allow_any_fields(json::object& schema) {
  const json::value* type = schema.if_contains("type");
  if (type == nullptr || schema.contains("properties")) return;
  const json::array types = type->is_array() ? type->get_array() : json::array(1, *type);
  const auto is_object = [](const json::value& name) { return name == "object"; };
  if (std::ranges::any_of(types, is_object)) schema.emplace("additionalProperties", true);
}

}  // namespace

json::object entries() {
  json::object table = json::parse(table_text()).as_object();
  for (auto& [id, value] : table) {
    json::object& entry = value.as_object();
    const json::value* like = entry.if_contains("like");
    if (like == nullptr) continue;
    json::object whole = table.at(like->as_string()).as_object();
    for (const std::string_view own : {"description", "does", "examples"}) whole.erase(own);
    for (auto& [name, member] : entry) {
      json::value& place = whole[name];
      if (place.is_object() && member.is_object()) {
        for (auto& [key, inner] : member.get_object()) place.get_object()[key] = std::move(inner);
      } else {
        place = std::move(member);
      }
    }
    entry = std::move(whole);
  }
  return table;
}

json::object openapi_of(const json::object& entries) {
  json::object document = json::parse(frame_text()).as_object();
  // With `wait`, the response to a submit has the fields of the job, too.
  json::value& schemas = document.at("components").at("schemas");
  for (const auto& [name, schema] : schemas.at("Job").at("properties").as_object()) {
    schemas.at("Submitted").at("properties").as_object().emplace(name, schema);
  }
  json::object paths;
  for (const auto& [id, value] : entries) {
    const json::object& entry = value.get_object();
    const std::string_view at = entry.at("at").get_string();
    const std::string_view path = at.substr(at.find(' ') + 1);
    json::value& item = paths[path];
    if (item.is_null()) item = json::object();
    item.get_object()[lower(std::string(at.substr(0, at.find(' '))))] =
        operation_of(id, entry, path, document);
  }
  document["paths"] = std::move(paths);
  return document;
}

std::string self_contained(std::string_view openapi, std::string_view job_schema) {
  json::value document = json::parse(openapi);
  json::value job = json::parse(job_schema);
  change_objects(job, describe_default);
  json::object& schemas = document.at("components").at("schemas").as_object();
  for (const auto& [name, definition] : job.at("$defs").as_object()) {
    schemas[job_component_of(name)] = definition;
  }
  job.as_object().erase("$defs");
  job.as_object().erase("$schema");
  schemas[job_component] = std::move(job);
  change_objects(document, embed_job_references);
  change_objects(document, allow_any_fields);
  return json::serialize(document);
}

json::value without_references(const json::value& value, const json::object& openapi) {
  if (const json::array* elements = value.if_array()) {
    json::array whole;
    for (const json::value& each : *elements) whole.push_back(without_references(each, openapi));
    return whole;
  }
  const json::object* object = value.if_object();
  if (object == nullptr) return value;
  json::object whole;
  const json::value* reference = object->if_contains("$ref");
  constexpr std::string_view components = "#/components/";
  if (reference != nullptr && reference->get_string().starts_with(components)) {
    std::string_view rest = reference->get_string();
    rest.remove_prefix(components.size());
    const auto slash = rest.find('/');
    const json::value& target =
        openapi.at("components").at(rest.substr(0, slash)).at(rest.substr(slash + 1));
    whole = without_references(target, openapi).get_object();
  }
  for (const auto& [name, member] : *object) {
    if (name != "$ref" || whole.empty()) whole[name] = without_references(member, openapi);
  }
  return whole;
}

}  // namespace stepd::operations
