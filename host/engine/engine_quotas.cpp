#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "host/engine/engine_state.hpp"

/// The quotas of calls and of priority (Q12, Q13). A tenant at its quota of calls gets no slot.
/// Only as many of its jobs are in memory as will start next, and claims pass over the others.
namespace stepd::engine {

/// The steps of jobs with a priority get new places, because the priority may count differently.
void Engine::State::on(QuotasChanged& event) {
  tenants.set_quotas(std::move(event.quotas));
  for (auto& [name, tenant] : tenants.all()) update_at_quota(tenant);
  for (auto& [id, active] : jobs) {
    if (!active->leaving && active->state().priority > 0) withdraw_steps(*active);
  }
  quota_backlogs.clear();
  note_store_grew();
  workers.doubt_backlogs();
}

void Engine::State::update_at_quota(TenantLoad& tenant) {
  const bool is_at_quota = tenant.is_at_quota();
  lanes.set_at_quota(tenant.calls, is_at_quota);
  workers.set_at_quota(tenant.worker_calls, is_at_quota);
}

bool Engine::State::has_quota_room(const std::string& tenant) const {
  const std::size_t calls_max = tenants.quotas() ? tenants.quotas()->of(tenant).calls_max : 0;
  if (calls_max == 0) return true;
  const auto known = tenants.all().find(tenant);
  const auto arrived = arrivals.find(tenant);
  const std::size_t steps = (known == tenants.all().end() ? 0 : known->second.steps_for_quota()) +
                            (arrived == arrivals.end() ? 0 : arrived->second);
  return steps < steps_per_call() * calls_max;
}

bool Engine::State::waits_for_quota(const JobDefinition& job) const {
  if (!tenants.quotas() || job.is_own) return false;
  return quota_backlogs.contains(job.tenant) || !has_quota_room(job.tenant);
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
    quota_backlogs[std::string(name)] = QuotaBacklog::waits_for_room;
  }
}

/// Each tenant asks once, until an answer or a new job makes it wait for room again.
void Engine::State::wake_quota_backlogs() {
  for (auto& [name, backlog] : quota_backlogs) {
    if (backlog != QuotaBacklog::waits_for_room || !has_quota_room(name)) continue;
    backlog = QuotaBacklog::is_being_claimed;
    note_store_grew();
    workers.doubt_backlogs();
  }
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
