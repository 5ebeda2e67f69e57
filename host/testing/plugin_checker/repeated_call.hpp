#pragma once

#include <optional>

#include "host/core/call/secrets.hpp"
#include "host/testing/job_simulator/recorded_call.hpp"
#include "host/testing/plugin_checker/order.hpp"

namespace stepd::workshop {

/// Returns the secrets of `--secret`. Throws BadOrder if one cannot be read.
[[nodiscard]] plugin::SecretPlaces given_secrets(const RunStep& work);

/// Returns the call that `job debug` repeats, with the secrets in its arguments, or nothing for
/// `step run`. Throws BadOrder if a secret is missing.
[[nodiscard]] std::optional<rehearsal::RecordedCall> repeated_call(const RunStep& work,
                                                                   plugin::SecretPlaces secrets);

}  // namespace stepd::workshop
