#pragma once

#include "host/core/engine/engine.hpp"
#include "host/features/json_body.hpp"

namespace stepd::http {

/// The verb that a body asks for that is as the verb's operation takes it.
[[nodiscard]] engine::Verb verb_in(const Scope& scope, const JsonBody& body,
                                   engine::Verb::Kind kind);

}  // namespace stepd::http
