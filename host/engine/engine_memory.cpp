#include <algorithm>
#include <utility>

#include "host/engine/engine_state.hpp"

/// The bytes of the jobs in memory (D13). Slots bound the jobs that are in a call, so those are not
/// counted: long calls of large jobs would otherwise keep all other jobs out.
namespace stepd::engine {

void Engine::State::count_bytes(ActiveJob& active, CountedBytes bytes) {
  const CountedBytes before = std::exchange(active.counted, bytes);
  std::size_t& of_tenant = active.tenant->window_bytes;
  const bool were_binding = of_tenant / place_bytes > active.tenant->jobs_in_window();
  // A decrease wraps around, which unsigned addition undoes.
  window_bytes += bytes.in_window - before.in_window;
  of_tenant += bytes.in_window - before.in_window;
  workers.add_bytes(bytes.for_workers - before.for_workers);
  if (were_binding && bytes.in_window < before.in_window) may_lack_share = true;
}

/// No job counts for more than a quarter of the window, so that none can close it alone.
void Engine::State::weigh(ActiveJob& active) {
  std::size_t bytes = std::min(active.size.bytes(), settings.window * place_bytes / 4);
  const auto has_slot = [](const CallTable::Call& call) {
    return !call.track.over && !call.track.quick;
  };
  // The bytes of a small job in the window never bind, which spares the lookup.
  const bool is_outside = active.worker_use.is_outside_window;
  const bool may_bind = is_outside || bytes > place_bytes / 4;
  if (may_bind && std::ranges::any_of(calls.of(active.state().id), has_slot)) bytes = 0;
  count_bytes(active, {.in_window = is_outside ? 0 : bytes, .for_workers = is_outside ? bytes : 0});
}

/// Jobs grow by their outputs, and verbs load them whether or not there is room. Only these jobs
/// go back to the store, so each claim of a job is followed by a call.
void Engine::State::relieve_window(ActiveJob& active) {
  const std::size_t places = window_bytes / place_bytes;
  if (places * 4 < settings.window * 5 || !active.may_be_evicted) return;
  const bool is_within_share = active.tenant->window_bytes / place_bytes <= share_beyond_window();
  if (is_within_share && places * 4 < settings.window * 7) return;
  const JobState& job = active.state();
  if (!active.has_queued() || active.leaving || !active.near_bodies.empty() ||
      job.definition->is_own || has_call_alive(job.id)) {
    return;
  }
  active.is_surplus = true;
  withdraw_steps(active);
}

}  // namespace stepd::engine
