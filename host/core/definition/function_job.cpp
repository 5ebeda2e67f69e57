#include "host/core/definition/function_job.hpp"

#include <boost/json/value.hpp>
#include <utility>

#include "base/json/json_value.hpp"
#include "host/core/definition/document.hpp"
#include "host/core/definition/reference.hpp"
#include "host/core/definition/type_settings.hpp"

namespace stepd::engine {
namespace {

/// While the type is unknown, only the job's name tells that a client has made it from a function.
bool is_made_from_function(const JobDefinition& job, const Catalogue& catalogue) {
  const std::size_t steps = job.transaction ? 2 : 1;  // The parser appends a transaction's step.
  if (job.steps.size() != steps || job.name.empty() || job.workflow || !job.args.empty())
    return false;
  const StepDefinition& step = job.steps.front();
  const std::string_view name = step.type;
  if (step.flow || step.id != name.substr(name.rfind('.') + 1)) return false;
  const StepType* type = catalogue.find(name);
  return type != nullptr ? type->is_function : job.name == name && job.dtm == DtmType::none;
}

/// The clients give this id to the step of `step.job`.
bool is_task(const JobDefinition& job) {
  if (job.workflow || !job.args.empty()) return false;
  return job.steps.size() == (job.transaction ? 2U : 1U) && job.steps.front().id == "task";
}

/// Returns an empty text unless the arguments are data. A secret keeps its name.
text::JsonText literal_arguments(const JobDefinition& job, const Limits& limits) {
  const text::JsonText& args = job.steps.front().args;
  if (args.empty()) return text::JsonText("{}");
  if (args.view().size() > limits.args_bytes_max) return {};
  if (args.view().find('$') == std::string_view::npos) return args;
  const References references = references_in(text::value_of(args.view()), job.expressions);
  if (!references.found.empty() || !references.problems.empty()) return {};
  if (job.expressions && !references.expressions.empty()) return {};
  Resolution resolved = resolve_template(args.view(), {.job = job}, limits.args_bytes_max);
  auto* data = std::get_if<text::JsonText>(&resolved);
  return data != nullptr && data->view().starts_with('{') ? std::move(*data) : text::JsonText();
}

}  // namespace

void add_queue_arguments(JobDefinition& job, const Catalogue& catalogue, const Limits& limits) {
  if (!job.admission || job.admission->queue.empty()) return;
  if (is_task(job) || is_made_from_function(job, catalogue) ||
      (job.args.empty() && !job.workflow && has_type_settings(job, catalogue))) {
    job.args = literal_arguments(job, limits);
  }
}

Validated validate_submitted(JobDefinition&& job, const Catalogue& catalogue,
                             const PolicyDefaults& defaults, const Limits& limits, Sender sender) {
  if (!is_made_from_function(job, catalogue)) {
    add_queue_arguments(job, catalogue, limits);
    return validate(std::move(job), catalogue, defaults, limits, sender);
  }
  job.args = literal_arguments(job, limits);
  Validated validated = validate(std::move(job), catalogue, defaults, limits, sender);
  JobDefinition& valid = validated.definition;
  if (valid.args.empty()) return validated;
  // The link comes last, because the arguments of a workflow must not name a secret.
  const StepDefinition& step = valid.steps.front();
  valid.workflow = WorkflowLink{.name = step.type, .version = 1};
  if (!step.args_have_references) valid.args = step.args;  // These have the schema's defaults.
  return validated;
}

}  // namespace stepd::engine
