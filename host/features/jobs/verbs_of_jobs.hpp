#pragma once

#include <optional>

#include "base/http/problem.hpp"
#include "host/core/engine/engine.hpp"
#include "host/features/scope.hpp"
#include "host/operations/types.hpp"
#include "model/record.hpp"

/// What verbs about one job and verbs about many share.
namespace stepd::http {

[[nodiscard]] Problem problem_of(const runtime::Host& host, const engine::Refused& refused);

/// Says whether the calls of this rerun have other idempotency keys than its origin's (A11).
[[nodiscard]] bool has_new_keys(const Scope& scope, engine::JobId rerun);
/// Returns the same for the job that each verdict has made, and false where there is none.
[[nodiscard]] std::vector<bool> have_new_keys(const Scope& scope,
                                              const std::vector<engine::Verdict>& reruns);

/// Asks for it and answers as every verb is answered.
[[nodiscard]] api::VerbAnswer act_on_job(const Scope& scope, const api::Target& request,
                                         const engine::Verb& verb);

/// Stores a cancel or abandon of a TCC or XA transaction as its decision, before the engine is
/// asked. The verb is refused if a submit was first (Y2). Does nothing for other jobs and verbs.
[[nodiscard]] std::optional<engine::Refused> decide_for_dtm(const Scope& scope,
                                                            const engine::LoadedJob& job,
                                                            const engine::Verb& verb);

/// An operator's output must be what the step type promises, for later steps build on it. A type
/// that no plugin offers now promises nothing.
[[nodiscard]] std::optional<Problem> output_problem(const Scope& scope,
                                                    const engine::LoadedJob& job,
                                                    const engine::Verb& verb);

}  // namespace stepd::http
