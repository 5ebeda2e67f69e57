#pragma once

#include <string>

#include "host/core/engine/engine.hpp"
#include "host/core/engine/subscribers.hpp"
#include "host/core/rules/job_machine.hpp"

/// Idempotency keys of the work that stepd creates itself. They are made from its cause, because
/// job ids and letter numbers come out differently after a restore (A11).
namespace stepd::engine {

/// Completes the parts of a request that its idempotency key is made of.
void name_call(CallRequest& call, const JobDefinition& definition, const EngineSettings& settings);

/// An instance has the key of the letter that it is handling.
[[nodiscard]] std::string key_of(const JobState& job, StepIndex step, Phase phase,
                                 const EngineSettings& settings);

[[nodiscard]] std::string key_root_of(const SentMessage& message, const Subscriber& to,
                                      const EngineSettings& settings);

}  // namespace stepd::engine
