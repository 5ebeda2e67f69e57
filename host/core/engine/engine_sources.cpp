#include <string>

#include "host/core/engine/engine_state.hpp"

/// The calls that read a broker's source: their slots, and the last call on a host (M25, M26).
namespace stepd::engine {

bool Engine::State::is_source(const JobState& job) {
  return job.definition->is_own && job.definition->steps.front().type.ends_with(".receive");
}

/// A paused job starts no call, and a call that has failed has closed its connection.
bool Engine::State::owes_last_call(const ActiveJob& active) {
  const JobState& job = active.state();
  if (active.source != SourceState::open || job.paused || job.backward) return false;
  const StepCondition& condition = job.steps.front().condition;
  return std::holds_alternative<Ready>(condition) || std::holds_alternative<Suspended>(condition);
}

bool Engine::State::call_source(ActiveJob& active) {
  const JobState& job = active.state();
  const bool is_leaving = ending || is_handed_over(active);
  if (is_leaving ? !owes_last_call(active) : lanes.slots_added() >= source_calls_max) return false;
  const Obstacle found = obstacle(job, 0, *catalogue);
  if (is_for_workers(job, 0) ||
      (found != Obstacle::none && !(is_leaving && found == Obstacle::elsewhere))) {
    // Without its plugin the source has no last call, and the host must not wait for one.
    if (is_leaving) active.source = SourceState::unused;
    return false;
  }
  if (is_leaving) take(active, TimePassed{.steps = {0}});
  if (!std::holds_alternative<Ready>(job.steps.front().condition)) return false;
  if (active.has_queued()) withdraw_steps(active);
  start_call(active, 0);
  return true;
}

/// Another host's build may be the one that takes the job next, but only the build of the last call
/// has the connection.
bool Engine::State::complete_source_call(ActiveJob& active, CallRequest& request,
                                         ModuleHash last_build) {
  if (ending || is_handed_over(active)) {
    active.source = SourceState::closed;
    request.module = last_build;
    request.args =
        text::JsonText("{\"is_last\":true," + std::string(request.args.view().substr(1)));
  } else {
    const std::string_view schema = build_for(active.state(), 0, *catalogue)->args_schema.view();
    const bool knows_last_call = schema.find("\"is_last\"") != std::string_view::npos;
    active.source = knows_last_call ? SourceState::open : SourceState::unused;
  }
  if (lanes.slots_added() >= source_calls_max) return false;
  lanes.add_slot();
  return true;
}

}  // namespace stepd::engine
