#pragma once

#include <vector>

#include "host/core/rules/why.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// Rewords each `waiting_for_type` whose type belongs to a plugin that has failed to start (A13).
void explain_failed_starts(const Scope& scope, std::vector<engine::Reason>& reasons);

}  // namespace stepd::http
