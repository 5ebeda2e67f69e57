#pragma once

#include <string_view>
#include <vector>

#include "host/core/rules/why.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// Rewords each `waiting_for_type` whose type belongs to a plugin that has failed to start (A13).
void explain_failed_starts(const Scope& scope, std::vector<engine::Reason>& reasons);

/// Rewords a `ready` if the steps of this type wait for a core on this host (Q20).
[[nodiscard]] engine::Reason with_core_wait(const Scope& scope, engine::Reason reason,
                                            std::string_view type);

}  // namespace stepd::http
