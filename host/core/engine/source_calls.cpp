#include "host/core/engine/source_calls.hpp"

#include <string>

#include "host/core/engine/builds.hpp"

namespace stepd::engine {

/// A paused job starts no call, and a call that has failed has closed its connection.
bool owes_last_call(const ActiveJob& active) {
  const JobState& job = active.state();
  if (active.source != SourceState::open || job.paused || job.backward) return false;
  const StepCondition& condition = job.steps.front().condition;
  return std::holds_alternative<Ready>(condition) || std::holds_alternative<Suspended>(condition);
}

/// Another host's build may be the one that takes the job next, but only the build of the last call
/// has the connection.
bool complete_source_call(ActiveJob& active, CallRequest& request, ModuleHash last_build,
                          CallLanes& lanes, const HostContext& host) {
  if (host.ending || is_handed_over(active, host)) {
    active.source = SourceState::closed;
    request.module = last_build;
    request.args =
        text::JsonText("{\"is_last\":true," + std::string(request.args.view().substr(1)));
  } else {
    const std::string_view schema =
        build_for(active.state(), 0, *host.catalogue)->args_schema.view();
    const bool knows_last_call = schema.find("\"is_last\"") != std::string_view::npos;
    active.source = knows_last_call ? SourceState::open : SourceState::unused;
  }
  if (lanes.slots_added() >= source_calls_max) return false;
  lanes.add_slot();
  return true;
}

}  // namespace stepd::engine
