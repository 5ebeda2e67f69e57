#include "host/features/quotas/quota_checks.hpp"

#include <optional>
#include <utility>

#include "host/features/jobs/search/tenants.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/tenant_quotas.hpp"

namespace stepd::http {
namespace {

engine::Quota quota_of(const Scope& scope, const std::string& tenant) {
  return scope.settings.quotas != nullptr ? scope.settings.quotas->of(tenant) : engine::Quota{};
}

Problem quota_exceeded(const Scope& scope, const std::string& tenant, RefusingQuota quota,
                       const std::string& fact_and_remedy) {
  scope.settings.quotas->count_refusal(tenant, quota);
  const std::string name(refusing_quota_names.at(static_cast<std::size_t>(quota)));
  // Only a change of the configuration lets a refused priority pass.
  const int seconds = quota == RefusingQuota::priority ? 60 : 1;
  return {.status = 429,
          .code = name + "_quota",
          .detail = "tenant " + tenant + " " + fact_and_remedy + ", or have " + name +
                    "_max raised in [quotas] (see: GET /v1/quotas)",
          .retry_after_seconds = seconds,
          .closes_connection = quota == RefusingQuota::connections};
}

Problem priority_too_high(const Scope& scope, const std::string& tenant, std::int32_t priority,
                          const engine::Quota& quota) {
  const std::string max = std::to_string(quota.capped(priority));
  return quota_exceeded(scope, tenant, RefusingQuota::priority,
                        "has a priority quota of " + max + ", and " + std::to_string(priority) +
                            " is above it: ask for priority " + max + " or less");
}

Problem too_many_jobs(const Scope& scope, const std::string& tenant, std::size_t max) {
  return quota_exceeded(scope, tenant, RefusingQuota::unsettled_jobs,
                        "has reached its quota of " + std::to_string(max) +
                            " for unsettled jobs: try again when some have settled, cancel some");
}

bool is_key_taken(const Scope& scope, const runtime::JobOffer& offer) {
  if (!offer.key) return false;
  engine::SubmitKey key = *offer.key;
  key.kept_after_success = key.kept_otherwise = engine::Duration::max();
  storage::Reader& reader = scope.host.reader();
  return reader.job_of_key(offer.definition->tenant, key, scope.host.now().wall).has_value();
}

/// A tenant that is full of waiting sagas must be able to send the messages that end them.
bool only_starts_jobs(const Scope& scope, const std::string& tenant,
                      const engine::Publish& message) {
  bool starts_jobs = false;
  for (const engine::Subscription& each : scope.host.reader().subscriptions()) {
    const bool hears = each.hears.type == message.type && !each.silenced &&
                       (each.tenant.empty() || each.tenant == tenant) &&
                       (message.to.empty() || message.to == each.subscriber);
    if (hears && each.saga && (each.hears.joins || !each.hears.starts)) return false;
    starts_jobs = starts_jobs || hears;
  }
  return starts_jobs;
}

}  // namespace

bool counts_unsettled_jobs(const ApiSettings& settings) {
  return settings.quotas != nullptr && settings.quotas->counts_jobs();
}

bool may_exceed_priority_quota(const ApiSettings& settings, std::string_view job) {
  return settings.quotas != nullptr && settings.quotas->is_used() &&
         job.find("\"priority\"") != std::string_view::npos;
}

Judged within_quotas(const Scope& scope, Judged judged) {
  const auto* offer = std::get_if<runtime::JobOffer>(&judged.result);
  if (offer == nullptr) return judged;
  const engine::JobDefinition& job = *offer->definition;
  const engine::Quota quota = quota_of(scope, job.tenant);
  try {
    if (quota.capped(job.priority) != job.priority && !is_key_taken(scope, *offer)) {
      return {priority_too_high(scope, job.tenant, job.priority, quota)};
    }
    if (quota.unsettled_jobs_max != 0) judged.reservation = reserve_job(scope, *offer);
  } catch (const Refusal& refusal) {
    return {refusal.problem};
  } catch (const storage::StoreError& error) {
    // A batch must still answer its earlier lines.
    if (error.is_for_good()) throw;
    return {not_stored(scope.host, std::string("not recorded: ") + error.what())};
  }
  return judged;
}

std::shared_ptr<JobReservation> reserve_job(const Scope& scope, const runtime::JobOffer& offer) {
  const std::string& tenant = offer.definition->tenant;
  const std::size_t max = quota_of(scope, tenant).unsettled_jobs_max;
  if (max == 0) return nullptr;
  auto reservation = scope.settings.quotas->unsettled().reserve(tenant, max);
  if (reservation || is_key_taken(scope, offer)) return reservation;
  throw Refusal(too_many_jobs(scope, tenant, max));
}

std::shared_ptr<JobReservation> reserve_job(const Scope& scope, const std::string& tenant,
                                            const engine::Publish& message) {
  const std::size_t max = quota_of(scope, tenant).unsettled_jobs_max;
  if (max == 0) return nullptr;
  auto reservation = scope.settings.quotas->unsettled().reserve(tenant, max);
  if (reservation || !only_starts_jobs(scope, tenant, message)) return reservation;
  if (scope.host.reader().message(tenant, message.id)) return nullptr;
  throw Refusal(too_many_jobs(scope, tenant, max));
}

std::shared_ptr<JobReservation> reserve_instance(const Scope& scope, const std::string& tenant,
                                                 const engine::Publish& send) {
  const std::size_t max = quota_of(scope, tenant).unsettled_jobs_max;
  if (max == 0) return nullptr;
  const auto instance = scope.host.reader().instance(tenant, {send.to, send.correlation});
  if (instance && !instance->ended_at) return nullptr;
  auto reservation = scope.settings.quotas->unsettled().reserve(tenant, max);
  if (reservation || scope.host.reader().message(tenant, send.id)) return reservation;
  throw Refusal(too_many_jobs(scope, tenant, max));
}

std::vector<runtime::SubmitAnswer> submit_within_quota(const Scope& scope,
                                                       std::vector<runtime::JobOffer> offers) {
  std::vector<std::shared_ptr<JobReservation>> reservations;
  reservations.reserve(offers.size());
  try {
    for (const runtime::JobOffer& offer : offers) reservations.push_back(reserve_job(scope, offer));
  } catch (const Refusal&) {
    offers.resize(reservations.size());
    if (!offers.empty()) static_cast<void>(submit_all(scope.host, std::move(offers)));
    throw;
  }
  return submit_all(scope.host, std::move(offers));
}

void require_priority_within_quota(const Scope& scope, const std::string& tenant,
                                   std::int32_t priority) {
  const engine::Quota quota = quota_of(scope, tenant);
  if (quota.capped(priority) == priority) return;
  throw Refusal(priority_too_high(scope, tenant, priority, quota));
}

bool is_under_connection_quota(const Scope& scope, const Request& request) {
  if (scope.settings.quotas == nullptr || !scope.settings.quotas->is_used()) return false;
  const operations::Operation& operation = request.operation;
  if (!operation.of_a_tenant || operation.role > access::Role::submit) return false;
  return !scope.caller.tenants.empty() || !asks_for_all_tenants(request);
}

Answer within_connection_quota(const Scope& scope, const std::string& tenant, const Work& work) {
  const std::size_t max = quota_of(scope, tenant).connections_max;
  ConnectionSeat* const seat = scope.seat;
  if (max == 0 || seat == nullptr || scope.caller.role == access::Role::administer) return work();
  if (!seat->begin_request(scope.settings.quotas->connections(), tenant, max)) {
    throw Refusal(quota_exceeded(scope, tenant, RefusingQuota::connections,
                                 "has reached its quota of " + std::to_string(max) +
                                     " for connections with a request, a wait or a stream in "
                                     "progress: try again when one has ended"));
  }
  const auto finish = [seat](Reply reply) {
    if (!seat->end_request()) reply.closes_connection = true;
    return reply;
  };
  const auto recover = [seat]() -> Reply {
    const bool stays_open = seat->end_request();
    try {
      throw;
    } catch (Refusal& refusal) {
      if (!stays_open) refusal.problem.closes_connection = true;
      throw;
    }
  };
  return ending_with(work, {finish, recover});
}

}  // namespace stepd::http
