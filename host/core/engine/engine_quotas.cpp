#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "host/core/engine/engine_state.hpp"

/// The quotas of calls and of priority (Q12, Q13). A tenant at its quota of calls gets no slot.
/// Only as many of its jobs are in memory as will start next, and the others form a backlog on
/// disk. A job that becomes due is claimed all the same, so it meets its deadline or returns a
/// permit, and then joins the backlog.
namespace stepd::engine {

/// The steps of jobs with a priority get new places, because the priority may count differently.
void Engine::State::on(QuotasChanged& event) {
  if (tenants.quotas() && *tenants.quotas() == event.quotas) return;
  if (tenants.quotas()) types_to_offer.emplace(quota_need);
  tenants.set_quotas(std::move(event.quotas));
  for (auto& [name, tenant] : tenants.all()) {
    tenant.passed_over.reset();
    update_at_quota(tenant);
  }
  for (auto& [id, active] : jobs) {
    const bool is_affected = std::exchange(active->is_over_quota, false) ||
                             active->state().priority > 0 || !active->permits.empty();
    if (!active->leaving && is_affected) withdraw_steps(*active);
  }
  quota_backlog.tenants.clear();
  window.note_store_grew();
  workers.doubt_backlogs();
}

/// A request reserves a call until it is answered, or other steps would always take that call
/// first. A step with a grant may use such a call, or new requests would always keep it out.
void Engine::State::update_at_quota(TenantLoad& tenant) {
  std::size_t granted = 0;
  std::erase_if(tenant.permit_steps, [&](const auto& each) {
    const ActiveJob* active = find(each.first);
    if (active == nullptr || active->leaving) return true;
    const JobPermits::Known* known = active->permits.find(each.second);
    if (!active->permits.is_granted(each.second)) return known == nullptr || known->is_answered;
    ++granted;
    return false;
  });
  std::size_t asking = tenant.permit_steps.size() - granted;
  if (tenant.passed_over && tenant.passed_over->keeps_call_until) ++asking;
  tenant.reserved = asking - std::min(asking, granted);
  const bool is_at_quota = tenant.is_at_quota();
  lanes.set_at_quota(tenant.calls, is_at_quota);
  workers.set_at_quota(tenant.worker_calls, is_at_quota);
}

bool Engine::State::has_quota_room(const std::string& tenant) const {
  const std::size_t calls_max = tenants.quotas() ? tenants.quotas()->of(tenant).calls_max : 0;
  if (calls_max == 0) return true;
  const auto known = tenants.all().find(tenant);
  // Large jobs that only wait for their quota must not close the window to other tenants (D13).
  if (known != tenants.all().end() && known->second.is_at_quota() &&
      8 * known->second.window_bytes > window.bytes_max()) {
    return false;
  }
  const auto arrived = arrivals.find(tenant);
  const std::size_t steps = (known == tenants.all().end() ? 0 : known->second.steps_for_quota()) +
                            (arrived == arrivals.end() ? 0 : arrived->second);
  return steps < steps_per_call() * calls_max;
}

bool Engine::State::waits_for_quota(const JobDefinition& job) const {
  if (!tenants.quotas() || job.is_own) return false;
  return quota_backlog.tenants.contains(job.tenant) || !has_quota_room(job.tenant);
}

/// A job that may need anything but a call of this host is loaded once before it joins the backlog.
void Engine::State::hold_for_quota(NewJob& made, const JobDefinition& definition) {
  quota_backlog.note(definition.tenant);
  if (definition.deadline || made.derivation || draining || !foreign_targets.empty()) {
    return window.note_store_grew();
  }
  made.head.needs = quota_need;
  made.head.due.reset();
}

void Engine::State::take_due_job(LoadedJob loaded) {
  const JobId id = loaded.id;
  const std::string& tenant = loaded.tenant;
  const bool must_wait = tenants.quotas() && find(id) == nullptr &&
                         (!has_quota_room(tenant) || quota_backlog.tenants.contains(tenant));
  take_in(std::move(loaded));
  if (ActiveJob* active = must_wait ? find(id) : nullptr) {
    active->is_over_quota = !active->state().definition->is_own;
  }
}

/// Returns whether the job is set aside. One with a limit's grant first tries to start its call.
bool Engine::State::join_quota_backlog(ActiveJob& active) {
  const JobState& job = active.state();
  bool needs_call =
      active.permits.is_granted(queue_slot) || active.permits.is_granted(schedule_slot);
  bool has_permit = false;
  std::vector<StepIndex> for_workers;
  for (const StepIndex step : job.progress.active) {
    if (!std::holds_alternative<Ready>(job.steps[step].condition) || active.permits.waits(step) ||
        obstacle(job, step, *catalogue) != Obstacle::none) {
      continue;
    }
    needs_call = true;
    has_permit = has_permit || active.permits.find(step) != nullptr;
    if (is_for_workers(job, step)) for_workers.push_back(step);
  }
  if (!needs_call) return false;
  active.is_over_quota = !has_permit && may_join_backlog(active, for_workers);
  active.worker_use.is_in_backlog = active.is_over_quota;
  return active.is_over_quota;
}

/// The call is kept only for a while, because the limit may be paused or held by long calls.
void Engine::State::review_passed_over(TenantLoad& tenant) {
  constexpr Duration call_kept_max = std::chrono::seconds(30);
  if (!tenant.passed_over) return;
  const PassedOverStep passed = *tenant.passed_over;
  tenant.passed_over.reset();
  ActiveJob* active = find(passed.job);
  if (active == nullptr || active->leaving) return;
  const JobState& job = active->state();
  const SteadyPoint until = passed.keeps_call_until.value_or(now.steady + call_kept_max);
  if (until <= now.steady || !std::holds_alternative<Ready>(job.steps[passed.step].condition) ||
      obstacle(job, passed.step, *catalogue) != Obstacle::none) {
    return touch(*active);  // Its job may leave memory now.
  }
  const bool waits = active->permits.waits(passed.step);
  tenant.passed_over =
      PassedOverStep{passed.job, passed.step, waits ? std::optional(until) : std::nullopt};
  if (waits) window.note_due(now.wall + (until - now.steady), now);
}

/// A step that returns its grant asks again at its turn, with the age that it has (Q2).
void Engine::State::return_permits_at_quota() {
  for (auto& [name, tenant] : tenants.all()) {
    if (tenant.permit_steps.empty() && !tenant.passed_over) continue;
    review_passed_over(tenant);
    update_at_quota(tenant);
    if (tenant.quota.calls_max == 0 || tenant.running() < tenant.quota.calls_max) continue;
    const auto steps = tenant.permit_steps;
    for (const auto& [id, step] : steps) {
      ActiveJob& active = *find(id);
      if (!active.permits.is_granted(step)) continue;
      active.permits.release(step, CallHealth::not_made);
      touch(active);
      if (!tenant.passed_over) tenant.passed_over = PassedOverStep{id, step};
      if (tenant.passed_over->job == id) continue;
      if (tenant.steps_for_quota() <= steps_per_call() * tenant.quota.calls_max) continue;
      active.is_over_quota = true;
      withdraw_steps(active);
      follow_up(active);
    }
  }
}

std::shared_ptr<const ClaimQuotas> Engine::State::quotas_for_claim() const {
  if (!tenants.quotas()) return nullptr;
  ClaimQuotas made{.quotas = tenants.quotas(), .steps_per_call = steps_per_call()};
  for (const auto& [name, tenant] : tenants.all()) {
    const std::size_t steps = tenant.quota.calls_max == 0 ? 0 : tenant.steps_for_quota();
    if (steps != 0) made.steps.emplace_hint(made.steps.end(), name, steps);
  }
  return std::make_shared<const ClaimQuotas>(std::move(made));
}

void Engine::State::note_quota_backlogs(const ClaimQuotas& asked, const JobsClaimed& answer) {
  std::map<std::string_view, std::size_t> taken;
  for (const auto& [name, steps] : asked.steps) taken[name] = 0;
  for (const LoadedJob& job : answer.jobs) ++taken[job.tenant];
  for (const auto& [name, count] : taken) {
    if (count < asked.room_of(name)) continue;
    quota_backlog.note(std::string(name));
  }
}

/// Returns how many jobs to claim. Each tenant asks once, until an answer or a new job makes it
/// wait for room again. Beyond half the window, only a tenant below its share gets a job (Q8).
std::size_t Engine::State::plan_quota_claim() {
  using Stage = QuotaBacklog::Stage;
  const std::size_t half = std::max<std::size_t>(1, settings.window / 2);
  std::size_t room = half - std::min(half, window.places());
  if (settings.shares_work) room = std::min(room, window.room_beside_others(now.steady));
  const std::size_t share = window.places() < settings.window + half ? window.tenant_share() : 1;
  const std::size_t most = 2 * settings.window - std::min(2 * settings.window, window.places());
  bool is_wanted = room != 0 && std::exchange(quota_backlog.is_in_doubt, false);
  std::size_t lacking = 0;
  for (auto& [name, stage] : quota_backlog.tenants) {
    if (!has_quota_room(name)) continue;
    if (std::exchange(stage, Stage::has_room) == Stage::waits_for_room) workers.doubt_backlogs();
    const std::size_t lacks = share - std::min(share, tenants.places_taken_by(name));
    if (std::min(room + lacks, most) == 0) continue;
    stage = Stage::is_being_claimed;
    is_wanted = true;
    lacking += lacks;
  }
  return is_wanted ? std::max(room, std::min({lacking, half, most})) : 0;
}

void Engine::State::claim_quota_backlog() {
  if (quota_backlog.pending || ending || draining) return;
  std::optional<SteadyPoint>& own_until = quota_backlog.own_part_until;
  if (own_until && *own_until <= now.steady) {
    own_until.reset();
    quota_backlog.is_in_doubt = true;
  }
  if (own_until) window.note_due(now.wall + (*own_until - now.steady), now);
  const std::size_t limit = plan_quota_claim();
  if (limit == 0) return;
  auto quotas = quotas_for_claim();
  const std::string need = own_until ? own_quota_need(foreign_targets) : std::string(quota_need);
  quota_backlog.pending = QuotaBacklog::Claim{quotas, limit, workers.is_claiming()};
  requests.emplace_back(ClaimJobs{.limit = limit,
                                  .held = tenants.held(),
                                  .backlogs = {{need, limit}},
                                  .quotas = std::move(quotas)});
}

/// Returns false if the answer is that of the workers' backlogs.
bool Engine::State::take_quota_backlog(JobsClaimed& event) {
  std::optional<QuotaBacklog::Claim>& pending = quota_backlog.pending;
  if (!pending || std::exchange(pending->follows_workers, false)) return false;
  const QuotaBacklog::Claim asked = *std::move(pending);
  pending.reset();
  const bool is_full = event.jobs.size() == asked.limit || event.is_cut_short;
  quota_backlog.is_in_doubt = quota_backlog.is_in_doubt || (is_full && is_shared());
  for (auto each = quota_backlog.tenants.begin(); each != quota_backlog.tenants.end();) {
    const bool was_asked = each->second == QuotaBacklog::Stage::is_being_claimed;
    if (was_asked) each->second = QuotaBacklog::Stage::has_room;
    each = was_asked && !is_full ? quota_backlog.tenants.erase(each) : std::next(each);
  }
  note_quota_backlogs(*asked.quotas, event);
  for (LoadedJob& job : event.jobs) {
    const JobId id = job.id;
    take_in(std::move(job));
    ActiveJob* active = foreign_targets.empty() ? nullptr : find(id);
    if (active == nullptr) continue;
    // The host that it is handed to may be at the quota, and would send it back at once.
    plan_hand_over(*active);
    if (!active->hand_over) continue;
    quota_backlog.own_part_until = now.steady + std::chrono::seconds(1);
    const std::string part = own_quota_need(foreign_targets);
    if (std::exchange(quota_backlog.own_part, part) != part) types_to_offer.emplace(quota_need);
  }
  return true;
}

CallsByTenant Engine::calls_by_tenant() const {
  CallsByTenant by_tenant;
  for (const auto& [name, tenant] : state_->tenants.all()) {
    const TenantCalls calls{.running = tenant.running(),
                            .waiting = tenant.calls.waiting() + tenant.worker_calls.waiting};
    if (calls != TenantCalls{}) by_tenant.emplace_hint(by_tenant.end(), name, calls);
  }
  return by_tenant;
}

}  // namespace stepd::engine
