#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "host/features/jobs/job_offer.hpp"
#include "host/features/scope.hpp"

/// What routes call to keep a request within its tenant's quotas. A refusal is a 429 that is
/// counted for the metrics. A reservation must be kept until the host has answered.
namespace stepd::http {

/// Says whether a submit may read the store for a quota, and so may block.
[[nodiscard]] bool counts_unsettled_jobs(const ApiSettings& settings);

/// Says whether submitting this job text may read the store, to find a taken key (Q13).
[[nodiscard]] bool may_exceed_priority_quota(const ApiSettings& settings, std::string_view job);

/// Returns the job with a reservation, or else the problem in its place (Q13, Q14). A job whose key
/// is taken always passes, because it will be answered with the first job.
[[nodiscard]] Judged within_quotas(const Scope& scope, Judged judged);

/// Does the same for a job whose priority the caller has not chosen. Throws Refusal.
[[nodiscard]] std::shared_ptr<JobReservation> reserve_job(const Scope& scope,
                                                          const runtime::JobOffer& offer);
/// Submits such jobs in order, as far as the quota allows. Throws Refusal if any is left over.
[[nodiscard]] std::vector<runtime::SubmitAnswer> submit_within_quota(
    const Scope& scope, std::vector<runtime::JobOffer> offers);
/// A message passes if it is a repeat, starts no job, or may go to a running saga. Throws Refusal.
[[nodiscard]] std::shared_ptr<JobReservation> reserve_job(const Scope& scope,
                                                          const std::string& tenant,
                                                          const engine::Publish& message);

/// A send passes if it is a repeat, or its instance is live. Throws Refusal.
[[nodiscard]] std::shared_ptr<JobReservation> reserve_instance(const Scope& scope,
                                                               const std::string& tenant,
                                                               const engine::Publish& send);

/// Throws Refusal if the priority exceeds the tenant's quota.
void require_priority_within_quota(const Scope& scope, const std::string& tenant,
                                   std::int32_t priority);

/// An operator's verbs and requests about the whole host are under no tenant's quota (Q15).
[[nodiscard]] bool is_under_connection_quota(const Scope& scope, const Request& request);
/// Counts the connection as busy until `work` has replied, or its stream has ended. Throws Refusal.
/// An administrator's request is neither counted nor refused.
[[nodiscard]] Answer within_connection_quota(const Scope& scope, const std::string& tenant,
                                             const Work& work);

}  // namespace stepd::http
