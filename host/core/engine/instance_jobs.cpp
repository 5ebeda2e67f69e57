#include "host/core/engine/instance_jobs.hpp"

#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "model/cause_digest.hpp"
#include "model/function_instance.hpp"

namespace stepd::engine {
namespace {

/// Each job takes the version of the function that is deployed when it starts.
void renew(JobDefinition& definition, const Catalogue& catalogue) {
  StepDefinition& step = definition.steps.front();
  if (catalogue.find(step.type) != nullptr) step.snapshot.reset();
  definition.has_stable_keys = true;
  definition.origin.reset();
  definition.first_id = {};
  definition.reads_first_id = false;
  if (definition.admission) definition.admission->place = {};
}

/// A resumed job has no `key_root`, because its keys come from its id.
JobDefinition continuation_of(const JobState& job, MessageLink link, std::string_view args) {
  JobDefinition next = *job.definition;
  next.args = text::JsonText(std::string(args));
  next.key_root =
      cause_digest({continuation, next.key_root.empty() ? to_text(job.id) : next.key_root});
  link.type = continuation;
  next.message = std::move(link);
  return next;
}

bool has_parameters(std::string_view args_schema) {
  if (!args_schema.starts_with('{')) return false;
  const auto [named, others] =
      text::fields_named(args_schema, "properties", "additionalProperties");
  return named.contains('"') || others == "true" || others.starts_with('{');
}

}  // namespace

JobDefinition function_instance(JobDefinition definition, const std::string& name,
                                const HostContext& host) {
  renew(definition, *host.catalogue);
  if (is_continuation(definition)) definition.args = text::JsonText("{}");
  const StepDefinition& step = definition.steps.front();
  definition.message =
      MessageLink{.correlation = name, .subscriber = step.type, .is_function_instance = true};
  definition.key_root = cause_digest({"instance", std::to_string(host.settings.lineage.value),
                                      definition.tenant, step.type, name});
  return definition;
}

/// Only a success has a successor, or a cancel would start the instance again.
std::optional<JobDefinition> successor_of(const JobState& job, const MessageLink& link,
                                          const HostContext& host) {
  if (job.settled != SettledState::succeeded) return std::nullopt;
  const std::string_view args = successor_arguments(job.steps.front().output.view());
  if (args.empty()) return function_instance(*job.definition, link.correlation, host);
  JobDefinition next = continuation_of(job, link, args);
  renew(next, *host.catalogue);
  // The successor keeps the folder of its files (J19).
  next.first_id = job.definition->first_id != JobId{} ? job.definition->first_id : job.id;
  return next;
}

bool is_hand_over(const JobDefinition& job, std::string_view output) {
  return !job.enclosure && function_instance_of(job) != nullptr &&
         !successor_arguments(output).empty();
}

/// The function may have gained its parameters since the job has started, or lost them.
bool awaits_resume(const JobState& job, const Catalogue& catalogue) {
  const JobDefinition& definition = *job.definition;
  if (job.settled == SettledState::succeeded || definition.enclosure ||
      function_instance_of(definition) == nullptr || undone_job(definition)) {
    return false;
  }
  const StepType* deployed = catalogue.find(definition.steps.front().type);
  return is_continuation(definition) ||
         (definition.workflow && has_parameters(definition.workflow->args_schema.view())) ||
         (deployed != nullptr && has_parameters(deployed->args_schema.view()));
}

}  // namespace stepd::engine
