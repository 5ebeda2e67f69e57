#include "host/core/engine/call_quotas.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <numeric>
#include <string_view>
#include <utility>

namespace stepd::engine {

std::string own_quota_need(const std::vector<std::uint64_t>& foreign_targets) {
  const std::uint64_t digest =
      std::accumulate(foreign_targets.begin(), foreign_targets.end(), std::uint64_t{0});
  return std::string(quota_need) + ' ' + std::to_string(digest);
}

/// The steps of jobs with a priority get new places, because the priority may count differently.
void CallQuotas::replace(Quotas quotas) {
  if (tenants_.quotas() && *tenants_.quotas() == quotas) return;
  if (tenants_.quotas()) builds_.offer(quota_need);
  tenants_.set_quotas(std::move(quotas));
  for (auto& [name, tenant] : tenants_.all()) {
    tenant.passed_over.reset();
    update(tenant);
  }
  for (auto& [id, active] : jobs_.all()) {
    const bool is_affected = std::exchange(active->is_over_quota, false) ||
                             active->state().priority > 0 || !active->permits.empty();
    if (!active->leaving && is_affected) jobs_.withdraw_steps(*active);
  }
  backlogs_.clear();
  window_.note_store_grew();
  workers_.doubt_backlogs();
}

/// A request reserves a call until it is answered, or other steps would always take that call
/// first. A step with a grant may use such a call, or new requests would always keep it out.
void CallQuotas::update(TenantLoad& tenant) {
  std::size_t granted = 0;
  std::erase_if(tenant.permit_steps, [&](const auto& each) {
    const ActiveJob* active = jobs_.find(each.first);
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
  lanes_.set_at_quota(tenant.calls, is_at_quota);
  workers_.set_at_quota(tenant.worker_calls, is_at_quota);
}

/// The call is kept only for a while, because the limit may be paused or held by long calls.
void CallQuotas::review_passed_over(TenantLoad& tenant) {
  constexpr Duration call_kept_max = std::chrono::seconds(30);
  if (!tenant.passed_over) return;
  const PassedOverStep passed = *tenant.passed_over;
  tenant.passed_over.reset();
  ActiveJob* active = jobs_.find(passed.job);
  if (active == nullptr || active->leaving) return;
  const JobState& job = active->state();
  const SteadyPoint until = passed.keeps_call_until.value_or(host_.now.steady + call_kept_max);
  if (until <= host_.now.steady ||
      !std::holds_alternative<Ready>(job.steps[passed.step].condition) ||
      obstacle(job, passed.step, *host_.catalogue) != Obstacle::none) {
    return jobs_.touch(*active);  // Its job may leave memory now.
  }
  const bool waits = active->permits.waits(passed.step);
  tenant.passed_over =
      PassedOverStep{passed.job, passed.step, waits ? std::optional(until) : std::nullopt};
  if (waits) window_.note_due(host_.now.wall + (until - host_.now.steady), host_.now);
}

bool CallQuotas::has_room(const std::string& tenant) const {
  const std::size_t calls_max = tenants_.quotas() ? tenants_.quotas()->of(tenant).calls_max : 0;
  if (calls_max == 0) return true;
  const auto known = tenants_.all().find(tenant);
  // Large jobs that only wait for their quota must not close the window to other tenants (D13).
  if (known != tenants_.all().end() && known->second.is_at_quota() &&
      8 * known->second.window_bytes > window_.bytes_max()) {
    return false;
  }
  const std::size_t steps = (known == tenants_.all().end() ? 0 : known->second.steps_for_quota()) +
                            tenants_.arrivals(tenant);
  return steps < steps_per_call() * calls_max;
}

/// A job that may need anything but a call of this host is loaded once before it joins the backlog.
void CallQuotas::hold(NewJob& made, const JobDefinition& definition) {
  note_backlog(definition.tenant);
  if (definition.deadline || made.derivation || host_.draining || builds_.has_foreign_targets()) {
    return window_.note_store_grew();
  }
  made.head.needs = quota_need;
  made.head.due.reset();
}

/// Returns how many jobs to claim. Each tenant asks once, until an answer or a new job makes it
/// wait for room again. Beyond half the window, only a tenant below its share gets a job (Q8).
std::size_t CallQuotas::plan_claim() {
  const std::size_t half = std::max<std::size_t>(1, host_.settings.window / 2);
  std::size_t room = half - std::min(half, window_.places());
  if (host_.settings.shares_work)
    room = std::min(room, window_.room_beside_others(host_.now.steady));
  const std::size_t share =
      window_.places() < host_.settings.window + half ? window_.tenant_share() : 1;
  const std::size_t most =
      2 * host_.settings.window - std::min(2 * host_.settings.window, window_.places());
  bool is_wanted = room != 0 && std::exchange(is_in_doubt_, false);
  std::size_t lacking = 0;
  for (auto& [name, stage] : backlogs_) {
    if (!has_room(name)) continue;
    if (std::exchange(stage, Stage::has_room) == Stage::waits_for_room) workers_.doubt_backlogs();
    const std::size_t lacks = share - std::min(share, tenants_.places_taken_by(name));
    if (std::min(room + lacks, most) == 0) continue;
    stage = Stage::is_being_claimed;
    is_wanted = true;
    lacking += lacks;
  }
  return is_wanted ? std::max(room, std::min({lacking, half, most})) : 0;
}

std::optional<ClaimJobs> CallQuotas::next_claim() {
  if (pending_ || host_.ending || host_.draining) return std::nullopt;
  if (own_part_until_ && *own_part_until_ <= host_.now.steady) {
    own_part_until_.reset();
    is_in_doubt_ = true;
  }
  if (own_part_until_)
    window_.note_due(host_.now.wall + (*own_part_until_ - host_.now.steady), host_.now);
  const std::size_t limit = plan_claim();
  if (limit == 0) return std::nullopt;
  auto quotas = quotas_for_claim();
  const std::string need =
      own_part_until_ ? own_quota_need(builds_.foreign_targets()) : std::string(quota_need);
  pending_ = Claim{quotas, limit, workers_.is_claiming()};
  return ClaimJobs{.limit = limit,
                   .held = tenants_.held(),
                   .backlogs = {{need, limit}},
                   .quotas = std::move(quotas)};
}

bool CallQuotas::end_claim(const JobsClaimed& answer) {
  if (!pending_ || std::exchange(pending_->follows_workers, false)) return false;
  const Claim asked = *std::move(pending_);
  pending_.reset();
  const bool is_full = answer.jobs.size() == asked.limit || answer.is_cut_short;
  is_in_doubt_ = is_in_doubt_ || (is_full && host_.is_shared());
  for (auto each = backlogs_.begin(); each != backlogs_.end();) {
    const bool was_asked = each->second == Stage::is_being_claimed;
    if (was_asked) each->second = Stage::has_room;
    each = was_asked && !is_full ? backlogs_.erase(each) : std::next(each);
  }
  note_backlogs(*asked.quotas, answer);
  return true;
}

/// The host that the job is handed to may be at the quota, and would send it back at once.
void CallQuotas::check_hand_over(ActiveJob& active) {
  builds_.plan_hand_over(active);
  if (!active.hand_over) return;
  own_part_until_ = host_.now.steady + std::chrono::seconds(1);
  const std::string part = own_quota_need(builds_.foreign_targets());
  if (std::exchange(own_part_, part) != part) builds_.offer(quota_need);
}

std::shared_ptr<const ClaimQuotas> CallQuotas::begin_worker_claim() {
  worker_claim_ = quotas_for_claim();
  return worker_claim_;
}

void CallQuotas::end_worker_claim(const JobsClaimed& answer) {
  if (const auto asked = std::exchange(worker_claim_, nullptr)) note_backlogs(*asked, answer);
}

std::shared_ptr<const ClaimQuotas> CallQuotas::quotas_for_claim() const {
  if (!tenants_.quotas()) return nullptr;
  ClaimQuotas made{.quotas = tenants_.quotas(), .steps_per_call = steps_per_call()};
  for (const auto& [name, tenant] : tenants_.all()) {
    const std::size_t steps = tenant.quota.calls_max == 0 ? 0 : tenant.steps_for_quota();
    if (steps != 0) made.steps.emplace_hint(made.steps.end(), name, steps);
  }
  return std::make_shared<const ClaimQuotas>(std::move(made));
}

void CallQuotas::note_backlogs(const ClaimQuotas& asked, const JobsClaimed& answer) {
  std::map<std::string_view, std::size_t> taken;
  for (const auto& [name, steps] : asked.steps) taken[name] = 0;
  for (const LoadedJob& job : answer.jobs) ++taken[job.tenant];
  for (const auto& [name, count] : taken) {
    if (count < asked.room_of(name)) continue;
    note_backlog(std::string(name));
  }
}

}  // namespace stepd::engine
