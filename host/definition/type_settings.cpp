#include "host/definition/type_settings.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "host/definition/arguments.hpp"
#include "host/definition/semaphore_definition.hpp"
#include "host/model/name_check.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/json_value.hpp"

namespace stepd::engine {
namespace {

[[noreturn]] void reject_setting(std::string_view setting, const StepType& type,
                                 const std::string& fact) {
  throw BadSetting("describes the " + std::string(setting) + " of the step type " +
                   text::in_quotes(type.name) + ", " + fact);
}

void reject_problems(std::string_view setting, const StepType& type,
                     const std::vector<text::Problem>& problems) {
  if (problems.empty()) return;
  const text::Problem& first = problems.front();
  reject_setting(setting, type, "whose " + first.pointer + " " + first.message);
}

/// Returns the document of the queue or limit that a type declares with these fields.
text::JsonText declared_document(DefinitionKind kind, const StepType& type,
                                 boost::json::value fields) {
  boost::json::object* document = fields.if_object();
  if (document == nullptr) reject_setting(kind_name(kind), type, "which is not an object");
  (*document)["kind"] = kind_name(kind);
  (*document)["name"] = type.name;
  if (kind == DefinitionKind::limit) (*document)["step"] = type.name;
  if (kind == DefinitionKind::queue) document->erase("tenants");
  text::JsonText json(text::text_of(fields));
  reject_problems(kind_name(kind), type, parse_semaphore(kind, json.view()).problems);
  return json;
}

std::vector<std::string> declared_tenants(const StepType& type, const boost::json::object& queue) {
  constexpr std::size_t tenants_max = 100;
  const boost::json::value* tenants = queue.if_contains("tenants");
  if (tenants == nullptr) return {"default"};
  const auto is_tenant = [](const boost::json::value& name) {
    return name.is_string() && is_word(name.get_string()) &&
           name.get_string().size() <= Limits{}.name_bytes_max;
  };
  if (!tenants->is_array() || tenants->get_array().size() > tenants_max ||
      !std::ranges::all_of(tenants->get_array(), is_tenant)) {
    reject_setting("queue", type, "whose tenants is not a list of at most 100 tenants");
  }
  std::vector<std::string> names;
  for (const boost::json::value& name : tenants->get_array()) names.emplace_back(name.get_string());
  return names;
}

/// Returns a job that has only the type's fields.
ParsedJob job_of_settings(const StepType& type) {
  return parse_job(R"({"steps":[])" + job_fields_of(type) + '}', Limits{});
}

}  // namespace

void declare_limit(StepType& type, const boost::json::value& fields) {
  type.declared.ensure().limit = declared_document(DefinitionKind::limit, type, fields);
}

void declare_queue(StepType& type, const boost::json::value& fields) {
  type.declared.ensure().queue = declared_document(DefinitionKind::queue, type, fields);
  type.declared->queue_tenants = declared_tenants(type, fields.get_object());
}

void declare_settings(StepType& type, const boost::json::value& settings) {
  if (!settings.is_object()) reject_setting("settings", type, "which are not an object");
  type.declared.ensure().settings = text::JsonText(text::text_of(settings));
  if (const auto* limit = settings.get_object().if_contains("limit")) declare_limit(type, *limit);
  const auto* queue = settings.get_object().if_contains("queue");
  if (queue != nullptr && !queue->is_string()) declare_queue(type, *queue);
  const ParsedJob job = job_of_settings(type);
  reject_problems("settings", type, job.problems);
  if (job.definition.tags.empty()) return;
  reject_problems("settings", type, check_tag_names(job.definition.tags));
}

std::string job_fields_of(const StepType& type) {
  std::string fields;
  if (!type.declared || type.declared->settings.empty()) return fields;
  for (const std::string_view name : {"queue", "priority", "tags", "runs_on"}) {
    const std::string_view json = text::child(type.declared->settings.view(), name);
    if (json.empty()) continue;
    const bool is_own_queue = name == "queue" && json.starts_with('{');
    fields.append(",").append(text::in_quotes(name)).append(":");
    fields += is_own_queue ? text::in_quotes(type.name) : std::string(json);
  }
  return fields;
}

/// The parser appends the step of a transaction.
const StepType* type_with_settings(const JobDefinition& job, const Catalogue& catalogue) {
  if (job.workflow || job.steps.size() != (job.transaction ? 2U : 1U)) return nullptr;
  const StepType* type = job.steps.front().flow ? nullptr : catalogue.find(job.steps.front().type);
  return type != nullptr && type->declared && !type->declared->settings.empty() ? type : nullptr;
}

void add_type_settings(ParsedJob& parsed, const Catalogue& catalogue) {
  JobDefinition& job = parsed.definition;
  const StepType* type = type_with_settings(job, catalogue);
  if (type == nullptr) return;
  JobDefinition usual = job_of_settings(*type).definition;
  if (!parsed.states_priority) job.priority = usual.priority;
  if (job.runs_on.empty()) job.runs_on = std::move(usual.runs_on);
  if (usual.admission && (!job.admission || job.admission->queue.empty())) {
    job.admission.ensure().queue = std::move(usual.admission->queue);
  }
  job.tags = merged_tags(usual.tags, job.tags);
}

}  // namespace stepd::engine
