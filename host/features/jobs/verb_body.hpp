#pragma once

#include "host/core/engine/engine.hpp"
#include "host/features/json_body.hpp"
#include "host/operations/types.hpp"

namespace stepd::http {

/// Returns the verb that a checked body asks for. `ActOnJobs` has the fields of every verb.
[[nodiscard]] engine::Verb verb_in(const Scope& scope, const api::ActOnJobs& body,
                                   engine::Verb::Kind kind);

/// The same for the bodies of replays and transactions.
template <class Body>
[[nodiscard]] engine::Verb verb_in(const Scope& scope, const Body& body, engine::Verb::Kind kind) {
  api::ActOnJobs fields{.request_id = body.request_id, .actor = body.actor, .reason = body.reason};
  if constexpr (requires { body.output; }) fields.output = body.output;
  if constexpr (requires { body.latest; }) fields.latest = body.latest;
  return verb_in(scope, fields, kind);
}

}  // namespace stepd::http
