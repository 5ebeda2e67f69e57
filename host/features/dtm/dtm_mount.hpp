#pragma once

#include <functional>
#include <string_view>

#include "host/features/dtm/dtm_service.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// DTM's routes, with their roles and audit, for ApiSettings::dtm.
[[nodiscard]] Mount dtm_mount();

/// Runs a call of dtm_service.hpp for a caller with the role `submit`, and records it in the audit
/// under `path` if submits are audited.
[[nodiscard]] DtmOutcome dtm_guarded(const Scope& scope, std::string_view path,
                                     const std::function<DtmOutcome()>& call);

}  // namespace stepd::http
