#pragma once

#include <algorithm>
#include <string_view>

#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_window.hpp"
#include "model/shared_catalogue.hpp"

/// A plugin with few calls may take a spare slot when other plugins hold all ordinary ones (Q8).
namespace stepd::engine {

/// The types that no loaded plugin offers, such as stepd.flow, count as one plugin.
[[nodiscard]] inline CallLanes::Plugin* lane_plugin(std::string_view type, CallLanes& lanes,
                                                    const HostContext& host) {
  const StepType* loaded = host.catalogue->find(type);
  return lanes.plugin(loaded == nullptr ? std::string_view() : plugin_id_of(*loaded));
}

[[nodiscard]] inline bool lacks_spare_slot(std::string_view type, CallLanes& lanes,
                                           const HostContext& host) {
  return !lanes.is_quick(type) && lane_plugin(type, lanes, host)->taken >= spare_slots_of_plugin;
}

/// Such a job need not queue behind the backlog of the plugins that hold the slots.
[[nodiscard]] inline bool fits_spare_slots(const JobDefinition& job, const JobWindow& window,
                                           CallLanes& lanes, const HostContext& host) {
  if (!lanes.uses_spare_slots() || host.draining || job.admission) return false;
  if (window.places() >= 2 * host.settings.window) return false;
  return std::ranges::all_of(job.steps, [&](const StepDefinition& step) {
    const StepType* loaded = host.catalogue->find(step.type);
    if (loaded == nullptr || loaded->is_of_workers() || loaded->elsewhere || step.flow)
      return false;
    const CallLanes::Plugin& plugin = *lanes.plugin(plugin_id_of(*loaded));
    return plugin.taken < spare_slots_of_plugin && plugin.waiting < host.settings.calls_max;
  });
}

}  // namespace stepd::engine
