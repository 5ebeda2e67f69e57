#include "host/core/engine/job_window.hpp"

namespace stepd::engine {

void JobWindow::remove_job(const ActiveJob& active) {
  const TenantLoad& tenant = *active.tenant;
  assert_that(jobs_outside_ < jobs_ && active.counted.in_window == 0, {},
              "a job that leaves has a place in the window, and no bytes");
  --jobs_;
  assert_that(jobs_ != 0 || bytes_ == 0, {}, "a window without jobs has no bytes");
  may_lack_share_ = may_lack_share_ || tenants_.with_jobs() > 1 || tenant.places() < tenant_share();
}

bool JobWindow::set_outside(ActiveJob& active, bool is_outside) {
  if (std::exchange(active.worker_use.is_outside_window, is_outside) == is_outside) return false;
  for (std::size_t* count : {&jobs_outside_, &active.tenant->jobs_on_workers}) {
    *count = is_outside ? *count + 1 : *count - 1;
  }
  assert_that(jobs_outside_ <= jobs_, {}, "the jobs outside the window are in memory");
  may_lack_share_ = may_lack_share_ || is_outside;
  return true;
}

void JobWindow::set_bytes(ActiveJob& active, std::size_t bytes) {
  const std::size_t before = std::exchange(active.counted.in_window, bytes);
  std::size_t& of_tenant = active.tenant->window_bytes;
  const bool were_binding = of_tenant / place_bytes > active.tenant->jobs_in_window();
  // A decrease wraps around, which unsigned addition undoes.
  bytes_ += bytes - before;
  of_tenant += bytes - before;
  if (were_binding && bytes < before) may_lack_share_ = true;
}

/// Short calls would leave workers idle during each claim, so some steps wait for them. None waits
/// behind long calls, because another host may have a free worker.
std::size_t JobWindow::steps_ahead(SteadyPoint now) const {
  return std::min(settings_.calls_max, turnover_.count(now)) / 2;
}

std::size_t JobWindow::room_beside_others(SteadyPoint now) const {
  const std::size_t spare = stalled_.empty() ? 0 : settings_.spare_slots;
  const std::size_t wanted = settings_.calls_max + spare + steps_ahead(now);
  const std::size_t load = lanes_.taken_by_slow_calls() + steps_waiting() + accepted_now_;
  return wanted - std::min(wanted, load);
}

/// It is enough to fill all slots and have the next steps waiting, as a higher priority may, and
/// less than what a single tenant holds when the window is full. Beside other hosts it is a
/// tenant's share of the workers.
std::size_t JobWindow::tenant_share() const {
  if (settings_.shares_work) {
    const std::size_t sharers = std::max<std::size_t>(2, tenants_.with_jobs());
    return std::max<std::size_t>(1, settings_.calls_max / sharers);
  }
  return std::max<std::size_t>(1, std::min(2 * settings_.calls_max, settings_.window / 2));
}

bool JobWindow::is_overfull_for(const TenantLoad& tenant) const {
  const bool is_within_share = tenant.window_bytes / place_bytes <= tenant_share();
  return bytes_ / place_bytes * 4 >= settings_.window * (is_within_share ? 7 : 5);
}

void JobWindow::note_backlog(const std::string& tenant) {
  const bool lacks_share = may_lack_share_ || tenants_.places_taken_by(tenant) < tenant_share();
  is_behind_ = true;
  note_store_grew();
  may_lack_share_ = lacks_share;
}

void JobWindow::note_due(std::optional<TimePoint> due, Now now) {
  if (!due || (due_at_ && *due_at_ <= *due)) return;
  due_at_ = due;
  look_at_ = now.steady + std::max(Duration::zero(), *due - now.wall);
}

void JobWindow::fire_timer(Now now) {
  if (!due_at_ || (now.wall < *due_at_ && now.steady < look_at_)) return;
  due_at_.reset();
  note_store_grew();  // A pending claim may have looked before the job was due.
}

std::optional<ClaimJobs> JobWindow::next_claim(SteadyPoint now) {
  if (!store_has_more_ || is_claim_pending_) return std::nullopt;
  if (settings_.shares_work) return claim_beside_others(now);
  // For a few that have become due a part of the room will do, and new jobs have the rest.
  const std::size_t few = std::max<std::size_t>(1, settings_.window / 16);
  is_behind_ = is_behind_ || !has_room(few);
  if (is_behind_ && places() * 4 >= settings_.window * 3) return claim_beyond();
  return claim_within(is_behind_ ? settings_.window - places() : few);
}

/// Jobs whose steps are quick, or that wait at once, occupy no worker, so claims grow for them.
/// Without room, only tenants with less than their share of the workers get jobs (Q8).
std::optional<ClaimJobs> JobWindow::claim_beside_others(SteadyPoint now) {
  const std::size_t in_window = settings_.window - std::min(settings_.window, places());
  const std::size_t room = room_beside_others(now);
  const bool has_idle_workers = room > steps_ahead(now) + settings_.calls_max / 2;
  if (!has_idle_workers) claim_factor_ = 1;
  const bool is_worth_a_claim = room > steps_ahead(now) / 2 && in_window > settings_.window / 8;
  if (!is_worth_a_claim) {
    is_behind_ = true;
    return claim_beyond();
  }
  claim_factor_ =
      is_behind_ && has_idle_workers ? std::min(2 * claim_factor_, settings_.window) : 1;
  return claim_within(std::min(in_window, room * std::max<std::size_t>(1, claim_factor_ / 2)));
}

ClaimJobs JobWindow::claim_within(std::size_t limit) {
  assert_that(!is_claim_pending_, {}, "at most one claim within the window is pending");
  assert_that(limit != 0 && limit <= settings_.window, {}, "a claim is for a part of the window");
  is_claim_pending_ = true;
  may_lack_share_ = false;
  claim_limit_ = limit;
  return {.limit = limit};
}

/// A host that is alone keeps the last half window for tenants that have no job in memory. It takes
/// less than a window, because an ordinary claim may follow before this one is answered.
std::optional<ClaimJobs> JobWindow::claim_beyond() {
  assert_that(!is_claim_pending_, {}, "no claim beyond the window follows a pending ordinary one");
  const std::size_t places_max = 2 * settings_.window;
  if (!may_lack_share_ || beyond_limit_ != 0 || places() >= places_max) return std::nullopt;
  may_lack_share_ = false;
  if (settings_.shares_work) {
    beyond_limit_ = settings_.calls_max;
    return ClaimJobs{.limit = beyond_limit_, .held_max = tenant_share()};
  }
  const std::size_t shared_max = settings_.window + settings_.window / 2;
  const bool is_reserve = places() >= shared_max;
  beyond_limit_ = (is_reserve ? places_max : shared_max) - places();
  return ClaimJobs{.limit = beyond_limit_, .held_max = is_reserve ? 1 : tenant_share()};
}

/// Claims are answered in order, so a pending claim beyond the window is answered first.
bool JobWindow::end_claim(const JobsClaimed& answer) {
  const bool was_beyond = beyond_limit_ != 0;
  const std::size_t limit = was_beyond ? std::exchange(beyond_limit_, 0) : claim_limit_;
  assert_that(answer.jobs.size() <= limit, {}, "a claim returns at most the jobs that it asks for");
  const bool is_full = answer.jobs.size() == limit || answer.is_cut_short;
  if (!was_beyond) {
    is_claim_pending_ = false;
    is_behind_ = is_full;
    store_has_more_ = std::exchange(store_grew_, false) || is_full;
  }
  return is_full;
}

}  // namespace stepd::engine
