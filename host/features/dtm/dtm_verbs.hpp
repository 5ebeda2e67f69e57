#pragma once

#include <optional>

#include "host/features/dtm/dtm_state.hpp"
#include "host/features/scope.hpp"

/// What DTM's calls do to a job by means of operators' verbs. All throw Refusal if the verb may not
/// have been recorded.
namespace stepd::http {

/// False: the job's state does not allow it.
bool act_on_dtm_job(const Scope& scope, engine::JobId job, engine::Verb verb);

/// Fails a prepared saga or message without a back-check; the answer of one under way is ignored.
/// False: it is not prepared any more.
[[nodiscard]] bool discard_dtm_job(const Scope& scope, engine::JobId job);

/// When the next call that follows an error or ONGOING is due, or the next call of a workflow.
/// Delays and timeouts do not count.
[[nodiscard]] std::optional<engine::Due> next_dtm_try(const DtmState& state);

/// Makes those calls due now. The count of attempts continues.
void hurry_dtm_job(const Scope& scope, const DtmState& state);

/// Fails the transaction without calling any more branches. False: it has finished meanwhile.
[[nodiscard]] bool force_stop_dtm_job(const Scope& scope, engine::JobId job);

}  // namespace stepd::http
