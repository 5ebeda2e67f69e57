#pragma once

#include <optional>

#include "host/api/api.hpp"
#include "host/engine/engine.hpp"
#include "host/http/problem.hpp"
#include "host/model/record.hpp"

/// What verbs about one job and verbs about many share.
namespace stepd::http {

[[nodiscard]] Problem problem_of(const runtime::Host& host, const engine::Refused& refused);

/// Asks for it and answers as every verb is answered.
[[nodiscard]] Answer act_on_job(const Scope& scope, Request& request, const engine::Verb& verb);

/// A TCC or XA transaction cannot be rolled back once its submit is stored, even before the engine
/// has seen that (Y2).
[[nodiscard]] std::optional<engine::Refused> refusal_for_dtm_submit(const Scope& scope,
                                                                    const engine::LoadedJob& job,
                                                                    const engine::Verb& verb);

/// An operator's output must be what the step type promises, for later steps build on it. A type
/// that no plugin offers now promises nothing.
[[nodiscard]] std::optional<Problem> output_problem(const Scope& scope,
                                                    const engine::LoadedJob& job,
                                                    const engine::Verb& verb);

}  // namespace stepd::http
