#include "host/core/engine/call_keys.hpp"

#include "host/core/engine/letter_key.hpp"
#include "host/core/rules/rules.hpp"
#include "model/cause_digest.hpp"
#include "model/resumption.hpp"

namespace stepd::engine {

void name_call(CallRequest& call, const JobDefinition& definition, const EngineSettings& settings) {
  call.store = name_at(settings.eras, call.executed_in.value_or(call.id.job));
  key_by_letter(call, definition, settings.lineage);
}

std::string key_of(const JobState& job, StepIndex step, Phase phase,
                   const EngineSettings& settings) {
  const JobDefinition& definition = *job.definition;
  CallRequest call{.id = {job.id, job.steps[step].last_call},
                   .step = definition.steps[step].id,
                   .letter = letter_of(job, step),
                   .handles_letters = is_instance(job),
                   .executed_in = undone_job(definition),
                   .key_root = std::string(key_root_of_step(definition, step))};
  name_call(call, definition, settings);
  return idempotency_key(call, phase);
}

std::string key_root_of(const SentMessage& message, const Subscriber& to,
                        const EngineSettings& settings) {
  return cause_digest({"subscriber", std::to_string(settings.lineage.value), message.tenant,
                       to.as.subscriber, message.type, message.id});
}

}  // namespace stepd::engine
