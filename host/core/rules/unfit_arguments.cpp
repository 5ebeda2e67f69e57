#include "host/core/rules/unfit_arguments.hpp"

#include <string>
#include <utility>

#include "host/core/definition/argument_check.hpp"
#include "model/function_instance.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {

std::optional<Error> misfit_after_deploy(const JobState& job, StepIndex step,
                                         const StepType& build) {
  const JobDefinition& definition = *job.definition;
  const StepDefinition& written = definition.steps[step];
  const bool gets_message = definition.message && definition.message->subscriber == written.type &&
                            !is_continuation(definition);
  if (!written.snapshot || gets_message || job.steps[step].phase != Phase::execute) return {};
  const auto problem = first_misfit(definition, written, build.args_schema);
  if (!problem) return std::nullopt;
  return Error{.code = std::string(bad_input_code),
               .message = "the arguments do not fit " + build.name + " of plugin " + build.plugin +
                          ": " + problem->pointer + " " + problem->message};
}

std::optional<Outcome> as_bad_input(const JobState& job, StepIndex step, const Outcome& refusal,
                                    const Catalogue& catalogue) {
  if (refusal.error.code != "bad_arguments") return std::nullopt;
  const std::string& type = job.definition->steps[step].type;
  const StepType* build = catalogue.find(type);
  for (const EarlierBuild& earlier : catalogue.earlier_builds(type)) {
    if (earlier.type.module == job.steps[step].module) build = &earlier.type;
  }
  if (build == nullptr || build->module != job.steps[step].module) return std::nullopt;
  auto error = misfit_after_deploy(job, step, *build);
  if (!error) return std::nullopt;
  return Outcome{.kind = OutcomeKind::not_started, .error = *std::move(error)};
}

}  // namespace stepd::engine
