#pragma once

#include <chrono>
#include <functional>
#include <optional>

#include "host/core/rules/job_state.hpp"
#include "host/features/dtm/dtm_service.hpp"

/// `wait_result`: the client waits for one pass over the branches. The pass is over when the job
/// has settled, or when all that is left must wait for a later try.
namespace stepd::http {

inline constexpr std::chrono::seconds dtm_wait_max{30};

/// Only a journal row with such an entry can end a pass.
[[nodiscard]] bool may_end_dtm_pass(const engine::Entry& entry);

[[nodiscard]] bool dtm_pass_is_over(const engine::JobState& job);

/// The answer once the pass or the time is over. No job: it has been removed.
[[nodiscard]] DtmOutcome dtm_outcome_of_pass(std::optional<engine::JobState> job,
                                             const DtmPass& pass);

/// Renders the outcome, after waiting for its pass if it has one. The wait holds no thread, so
/// `render` must own what it captures.
[[nodiscard]] Answer dtm_answer(const Scope& scope, const DtmOutcome& outcome,
                                std::function<Reply(const DtmOutcome&)> render);

}  // namespace stepd::http
