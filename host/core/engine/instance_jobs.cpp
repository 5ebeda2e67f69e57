#include "host/core/engine/instance_jobs.hpp"

#include <string>
#include <utility>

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
  return next;
}

}  // namespace stepd::engine
