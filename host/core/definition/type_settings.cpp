#include "host/core/definition/type_settings.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/definition/arguments.hpp"
#include "host/core/definition/semaphore_definition.hpp"
#include "model/name_check.hpp"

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

/// Returns a job that has only these fields.
ParsedJob job_with(const text::JsonText& settings) {
  return parse_job(R"({"steps":[],)" + settings.text().substr(1), Limits{});
}

bool has_fields_apart(const StepType& type) {
  return type.declared && !text::child(type.declared->settings.view(), "job").empty();
}

/// The parser appends the step of a transaction.
text::JsonText settings_for(const JobDefinition& job, const Catalogue& catalogue) {
  if (job.steps.size() != (job.transaction ? 2U : 1U) || job.steps.front().flow) return {};
  const std::string& name = job.steps.front().type;
  if (job.workflow && job.workflow->name != name) return {};
  if (const StepType* type = catalogue.find(name)) return job_settings_of(*type);
  const auto last = catalogue.last_settings.find(name);
  return last != catalogue.last_settings.end() ? last->second : text::JsonText();
}

void declare_limit(StepType& type, const boost::json::value& fields) {
  type.declared.ensure().limit = declared_document(DefinitionKind::limit, type, fields);
}

void declare_queue(StepType& type, const boost::json::value& fields) {
  type.declared.ensure().queue = declared_document(DefinitionKind::queue, type, fields);
  type.declared->queue_tenants = declared_tenants(type, fields.get_object());
}

}  // namespace

void declare_settings(StepType& type, const boost::json::value& settings) {
  if (!settings.is_object()) reject_setting("settings", type, "which are not an object");
  type.declared.ensure().settings = text::JsonText(text::text_of(settings));
  if (const auto* limit = settings.get_object().if_contains("limit")) declare_limit(type, *limit);
  const auto* queue = settings.get_object().if_contains("queue");
  if (queue != nullptr && !queue->is_string()) declare_queue(type, *queue);
  const text::JsonText fields = job_settings_of(type);
  if (fields.empty()) return;
  const ParsedJob job = job_with(fields);
  reject_problems("settings", type, job.problems);
  if (job.definition.tags.empty()) return;
  reject_problems("settings", type, check_tag_names(job.definition.tags));
}

bool is_method(const StepType& type) {
  return type.is_function && type.declared && !type.declared->settings.empty() &&
         text::child(type.declared->settings.view(), "method") == "true";
}

text::JsonText job_settings_of(const StepType& type) {
  if (!type.declared || type.declared->settings.empty()) return {};
  const std::string_view all = type.declared->settings.view();
  const std::string_view apart = text::child(all, "job");
  std::string fields;
  for (const std::string_view name : setting_names) {
    const std::string_view json = text::child(apart.empty() ? all : apart, name);
    const bool is_own_queue = name == "queue" && text::child(all, name).starts_with('{');
    if (json.empty() && !is_own_queue) continue;
    fields.append(fields.empty() ? "{" : ",").append(text::in_quotes(name)).append(":");
    fields += is_own_queue ? text::in_quotes(type.name) : std::string(json);
  }
  return text::JsonText(fields.empty() ? fields : fields + '}');
}

std::string workflow_fields_of(const StepType& function) {
  const text::JsonText fields = job_settings_of(function);
  if (fields.empty() || has_fields_apart(function)) return {};
  return ',' + fields.text().substr(1, fields.view().size() - 2);
}

bool has_type_settings(const JobDefinition& job, const Catalogue& catalogue) {
  return !settings_for(job, catalogue).empty();
}

bool has_declared_queue(const JobDefinition& job, const Catalogue& catalogue) {
  const text::JsonText settings = settings_for(job, catalogue);
  return !settings.empty() &&
         text::child(settings.view(), "queue") == text::in_quotes(job.admission->queue);
}

void add_type_settings(JobDefinition& job, const Catalogue& catalogue,
                       std::bitset<setting_names.size()> stated) {
  const text::JsonText settings = settings_for(job, catalogue);
  if (settings.empty()) return;
  const auto is_open = [stated](std::string_view name) {
    return !stated[static_cast<std::size_t>(std::ranges::find(setting_names, name) -
                                            setting_names.begin())];
  };
  JobDefinition usual = job_with(settings).definition;
  if (is_open("priority") && job.priority == 0) job.priority = usual.priority;
  if (is_open("runs_on") && job.runs_on.empty()) job.runs_on = std::move(usual.runs_on);
  if (is_open("expected_errors") && job.expected_errors.empty()) {
    job.expected_errors = std::move(usual.expected_errors);
  }
  const StepType* type = catalogue.find(job.steps.front().type);
  if (is_open("tags") || (type != nullptr && !has_fields_apart(*type))) {
    job.tags = merged_tags(usual.tags, job.tags);
  }
  if (!usual.admission) return;
  Admission own = job.admission ? *job.admission : Admission{};
  if (is_open("queue") && own.queue.empty()) own.queue = std::move(usual.admission->queue);
  if (is_open("delay") && !own.run_at && !own.schedule && !job.message) {
    own.delay = usual.admission->delay;
  }
  if (own != Admission{}) job.admission = std::move(own);
}

}  // namespace stepd::engine
