#pragma once

#include <algorithm>
#include <array>
#include <string_view>

#include "host/engine/engine.hpp"
#include "host/rules/call_timeouts.hpp"
#include "host/rules/step_bodies.hpp"

namespace stepd::engine {

/// Returns for how long after its worker's last answered ping a call may still be running (U15).
/// The worker lets it run for its timeout, within `worker_outage`, and needs half of the session's
/// lease to end it. A turn cannot do anything without its host.
[[nodiscard]] inline Duration call_lease(const JobState& job, const CallStarted& call,
                                         const EngineSettings& settings) {
  if (is_function(job, call.step)) return settings.worker_lease;
  const Duration timeout = timeouts_of_call(job, call.step, call.raised).timeout;
  const Duration patience =
      timeout == Duration{} ? settings.worker_outage : std::min(timeout, settings.worker_outage);
  return std::max(patience + settings.worker_lease / 2, settings.worker_lease);
}

/// Returns by how long a call of the host itself may outlast the host's lease (N4). Only a single
/// request that may write is worth the delay that this causes after a burial.
[[nodiscard]] inline Duration lease_extension(const JobState& job, const CallStarted& call,
                                              const Catalogue& catalogue,
                                              const EngineSettings& settings) {
  if (call.request_timeout == Duration{}) return {};
  constexpr std::array<std::string_view, 4> prefixes{"http.", "grpc.", "mail.", "sms."};
  const std::string& type = job.definition->steps[call.step].type;
  const auto connector = catalogue.connectors.find(type);
  const bool is_one_request =
      std::ranges::any_of(prefixes, [&type](auto prefix) { return type.starts_with(prefix); }) ||
      (connector != catalogue.connectors.end() && connector->second.is_remote);
  return is_one_request ? std::min(call.request_timeout, settings.worker_outage) : Duration{};
}

}  // namespace stepd::engine
