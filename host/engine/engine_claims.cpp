#include <algorithm>
#include <utility>

#include "host/engine/engine_state.hpp"

/// Which jobs are in memory. A backlog is claimed in bulk once a quarter of the window is free.
/// Until then, tenants with few jobs in memory claim beyond the window (Q8).
namespace stepd::engine {

ActiveJob& Engine::State::add_job(JobState job, JobSize size) {
  const JobId id = job.id;
  ids.pass(id);  // another host may have made it: its children and reruns get higher ids
  const auto [place, is_new] = jobs.emplace(id.value, std::make_unique<ActiveJob>(std::move(job)));
  assert_that(is_new, id, "a job is in a host's memory once");
  ActiveJob& active = *place->second;
  active.tenant = &tenants.add_job(active.state().definition->tenant);
  if (active.tenant->quota.calls_max != 0) ++arrivals[active.state().definition->tenant];
  active.size = size;
  weigh(active);
  return active;
}

void Engine::State::remove_job(ActiveJob& active) {
  const JobId id = active.state().id;
  timers.set(id, active.timer_set, std::nullopt);
  leave_worker_lines(active);
  set_outside_window(active, false);
  count_bytes(active, {});
  // Only a turn frees the call that is reserved for its request.
  if (active.tenant->reserved != 0 && active.permits.awaits_answer()) note_due_in_store(now.wall);
  tenants.remove_job(*active.tenant);
  note_body_left(active.state());
  const bool has_rivals = tenants.with_jobs() > 1;
  may_lack_share = may_lack_share || has_rivals || active.tenant->places() < share_beyond_window();
  jobs.erase(id.value);
  if (loading.contains(id)) outdated.insert(id);
}

void Engine::State::note_backlog(const std::string& tenant) {
  const bool lacks_share =
      may_lack_share || tenants.places_taken_by(tenant) < share_beyond_window();
  is_behind = true;
  note_store_grew();
  may_lack_share = lacks_share;
}

void Engine::State::note_due_in_store(std::optional<TimePoint> due) {
  if (!due || (store_due_at && *store_due_at <= *due)) return;
  store_due_at = due;
  store_look_at = now.steady + std::max(Duration::zero(), *due - now.wall);
}

/// Enough to fill all slots and have the next steps waiting, as a higher priority may. It is less
/// than what a single tenant holds when the window is full. Beside other hosts it is a tenant's
/// share of the workers.
std::size_t Engine::State::share_beyond_window() const {
  if (settings.shares_work) {
    const std::size_t sharers = std::max<std::size_t>(2, tenants.with_jobs());
    return std::max<std::size_t>(1, settings.calls_max / sharers);
  }
  return std::max<std::size_t>(1, std::min(2 * settings.calls_max, settings.window / 2));
}

void Engine::State::ask_store() {
  if (!types_to_offer.empty()) {
    requests.emplace_back(OfferTypes{std::exchange(types_to_offer, {})});
    note_store_grew();
  }
  if (tenants.quotas()) claim_quota_backlog();
  claim_backlogs();
  const bool wanted = store_has_more && !claim_pending && !ending && !draining;
  if (!wanted) return;
  if (settings.shares_work) return claim_beside_others();
  // For a few that have become due a part of the room will do, and new jobs have the rest.
  const std::size_t few = std::max<std::size_t>(1, settings.window / 16);
  is_behind = is_behind || !has_room(few);
  if (is_behind && places() * 4 >= settings.window * 3) return claim_beyond_window();
  claim_pending = true;
  may_lack_share = false;
  claim_limit = is_behind ? settings.window - places() : few;
  claim({.limit = claim_limit});
}

void Engine::State::claim(ClaimJobs ask) {
  ask.held = tenants.held();
  ask.foreign_targets = foreign_targets;
  if (const auto& quotas = tenants.quotas()) {
    ask.quotas =
        std::make_shared<const ClaimQuotas>(ClaimQuotas{.quotas = quotas, .steps_per_call = 0});
  }
  requests.emplace_back(std::move(ask));
}

/// The last half window is kept for tenants that have no job in memory. A claim takes less than a
/// window, because an ordinary one may follow before it is answered.
void Engine::State::claim_beyond_window() {
  if (!may_lack_share || beyond_limit != 0 || places() >= 2 * settings.window) return;
  may_lack_share = false;
  const std::size_t shared_max = settings.window + settings.window / 2;
  const bool is_reserve = places() >= shared_max;
  beyond_limit = (is_reserve ? 2 * settings.window : shared_max) - places();
  claim({.limit = beyond_limit, .held_max = is_reserve ? 1 : share_beyond_window()});
}

void Engine::State::raise_fencing_token(Epoch token) {
  if (token == Epoch{}) return;
  assert_that(token >= fencing_token, {}, "the fencing token of a host never falls");
  fencing_token = token;
}

/// Claims are answered in order, and none goes beyond the window while an ordinary one is pending.
void Engine::State::on(JobsClaimed& event) {
  raise_fencing_token(event.fencing_token);
  if (event.is_of_backlogs) return take_backlogs(event);
  const bool was_beyond = beyond_limit != 0;
  const std::size_t limit = was_beyond ? std::exchange(beyond_limit, 0) : claim_limit;
  assert_that(event.jobs.size() <= limit, {}, "a claim returns at most the jobs that it asks for");
  const bool is_full = event.jobs.size() == limit || event.is_cut_short;
  if (!was_beyond) {
    claim_pending = false;
    is_behind = is_full;
    store_has_more = store_grew || is_behind;
    store_grew = false;
  }
  for (LoadedJob& job : event.jobs) take_due_job(std::move(job));
  may_lack_share = may_lack_share || (is_full && tenants.with_jobs() > 1);
  note_due_in_store(event.next_due);
}

}  // namespace stepd::engine
