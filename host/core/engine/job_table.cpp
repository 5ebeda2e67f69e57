#include "host/core/engine/job_table.hpp"

#include <algorithm>
#include <utility>

namespace stepd::engine {

ActiveJob& JobTable::add(JobState job, JobSize size) {
  const JobId id = job.id;
  ids_.pass(id);  // another host may have made it: its children and reruns get higher ids
  const auto [place, is_new] = jobs_.emplace(id.value, std::make_unique<ActiveJob>(std::move(job)));
  assert_that(is_new, id, "a job is in a host's memory once");
  ActiveJob& active = *place->second;
  active.tenant = &tenants_.add_job(active.state().definition->tenant);
  if (active.tenant->quota.calls_max != 0) tenants_.note_arrival(active.state().definition->tenant);
  active.size = size;
  window_.add_job();
  weigh(active);
  return active;
}

void JobTable::remove(ActiveJob& active) {
  const JobId id = active.state().id;
  timers_.set(id, active.timer_set, std::nullopt);
  leave_worker_lines(active);
  window_.set_outside(active, false);
  window_.set_bytes(active, 0);
  workers_.add_bytes(-active.counted.for_workers);
  // Only a turn frees the call that is reserved for its request.
  if (active.tenant->reserved != 0 && active.permits.awaits_answer())
    window_.note_due(host_.now.wall, host_.now);
  tenants_.remove_job(*active.tenant);
  note_body_left(active.state());
  window_.remove_job(active);
  jobs_.erase(id.value);
  loads_.note_left(id);
}

/// The parent is decided again, and is set aside if it now waits only for jobs in the store.
void JobTable::note_body_left(const JobState& body) {
  const std::optional<ParentLink>& link = body.definition->parent;
  ActiveJob* parent = link ? find(link->job) : nullptr;
  if (parent && std::erase(parent->near_bodies, body.id) != 0 && !parent->leaving) touch(*parent);
}

void JobTable::touch_all() {
  for (auto& [id, active] : jobs_) {
    if (!active->leaving) touch(*active);
  }
}

void JobTable::withdraw_steps(ActiveJob& active) {
  if (active.has_queued()) lanes_.take_back(active.state().id);
  active.unqueue_all();
  touch(active);
}

/// A step's place depends only on its job, so the step can leave its line and join it again.
void JobTable::leave_worker_lines(ActiveJob& active) {
  WorkerUse& use = active.worker_use;
  use.keeps_place = use.keeps_place || !use.tickets.empty();
  for (const WorkerSlots::Ticket& ticket : use.tickets)
    workers_.withdraw(active.state().id, ticket);
  use.tickets.clear();
  use.is_in_backlog = false;
}

/// No job counts for more than a quarter of the window, so that none can close it alone (D13).
/// Slots bound the jobs that are in a call, so those are not counted: long calls of large jobs
/// would otherwise keep all other jobs out.
void JobTable::weigh(ActiveJob& active) {
  std::size_t bytes = std::min(active.size.bytes(), window_.bytes_max() / 4);
  const auto has_slot = [](const CallTable::Call& call) {
    return !call.track.is_over() && !call.track.quick;
  };
  // The bytes of a small job in the window never bind, which spares the lookup.
  const bool is_outside = active.worker_use.is_outside_window;
  const bool may_bind = is_outside || bytes > place_bytes / 4;
  if (may_bind && std::ranges::any_of(calls_.of(active.state().id), has_slot)) bytes = 0;
  window_.set_bytes(active, is_outside ? 0 : bytes);
  const std::size_t for_workers = is_outside ? bytes : 0;
  workers_.add_bytes(for_workers - std::exchange(active.counted.for_workers, for_workers));
}

/// Slots and reserves bound these jobs, so the window need not. A parent that stays in memory for
/// its bodies follows them.
void JobTable::update_window(ActiveJob& active) {
  const WorkerUse& use = active.worker_use;
  const bool is_excess = use.must_stay && workers_.is_crowded();
  bool uses_workers = (!use.tickets.empty() && !is_excess) || !active.near_bodies.empty();
  bool uses_host = active.has_queued();
  for (const CallTable::Call& call : calls_.of(active.state().id)) {
    if (!call.track.is_over()) (call.track.is_on_worker() ? uses_workers : uses_host) = true;
  }
  for (const JobId id : active.near_bodies) {
    const ActiveJob* body = find(id);
    uses_host = uses_host || body == nullptr || !body->worker_use.is_outside_window;
  }
  if (!window_.set_outside(active, uses_workers && !uses_host)) return;
  weigh(active);
  const std::optional<ParentLink>& link = active.state().definition->parent;
  if (ActiveJob* parent = link ? find(link->job) : nullptr) update_window(*parent);
}

/// Jobs grow by their outputs, and verbs load them whether or not there is room. Only these jobs
/// go back to the store, so each claim of a job is followed by a call.
void JobTable::relieve_window(ActiveJob& active) {
  if (!active.may_be_evicted || !window_.is_overfull_for(*active.tenant)) return;
  const JobState& job = active.state();
  if (!active.has_queued() || active.leaving || !active.near_bodies.empty() ||
      job.definition->is_own || calls_.has_alive(job.id)) {
    return;
  }
  active.is_surplus = true;
  withdraw_steps(active);
}

void JobTable::note_timer(ActiveJob& active) {
  auto look_at = active.leaving ? std::nullopt : active.look_at();
  if (host_.now.steady < active.lingers_until && !active.leaving) {
    look_at = std::min(active.lingers_until, look_at.value_or(active.lingers_until));
  }
  timers_.set(active.state().id, active.timer_set, look_at);
  active.timer_set = look_at;
}

}  // namespace stepd::engine
