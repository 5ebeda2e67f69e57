#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/letter_key.hpp"
#include "host/core/rules/rules.hpp"
#include "model/cause_digest.hpp"
#include "model/resumption.hpp"

/// Idempotency keys of the work that stepd creates itself. They are made from its cause, because
/// job ids and letter numbers come out differently after a restore (A11).
namespace stepd::engine {

void Engine::State::name_call(CallRequest& call, const JobDefinition& definition) const {
  call.store = name_at(settings.eras, call.executed_in.value_or(call.id.job));
  key_by_letter(call, definition, settings.lineage);
}

std::string Engine::State::key_of(const JobState& job, StepIndex step, Phase phase) const {
  const JobDefinition& definition = *job.definition;
  CallRequest call{.id = {job.id, job.steps[step].last_call},
                   .step = definition.steps[step].id,
                   .letter = letter_of(job, step),
                   .handles_letters = is_instance(job),
                   .executed_in = undone_job(definition),
                   .key_root = std::string(key_root_of_step(definition, step))};
  name_call(call, definition);
  return idempotency_key(call, phase);
}

std::string Engine::State::key_root_of(const SentMessage& message, const Subscriber& to) const {
  return cause_digest({"subscriber", std::to_string(settings.lineage.value), message.tenant,
                       to.as.subscriber, message.type, message.id});
}

}  // namespace stepd::engine
