#pragma once

#include <algorithm>

#include "host/engine/engine.hpp"

namespace stepd::engine {

/// Returns for how long after its worker's last answered ping a call may still be running (U15).
/// The worker lets it run for its timeout, within `worker_outage`, and needs half of the session's
/// lease to end it. A turn cannot do anything without its host.
[[nodiscard]] inline Duration call_lease(const StepTypeSnapshot& type, Phase phase,
                                         const EngineSettings& settings) {
  if (type.is_function) return settings.worker_lease;
  const Duration timeout = phase == Phase::compensate ? type.compensate_timeout : type.timeout;
  const Duration patience =
      timeout == Duration{} ? settings.worker_outage : std::min(timeout, settings.worker_outage);
  return std::max(patience + settings.worker_lease / 2, settings.worker_lease);
}

}  // namespace stepd::engine
