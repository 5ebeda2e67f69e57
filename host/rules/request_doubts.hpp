#pragma once

#include <string_view>
#include <vector>

#include "host/rules/step_trouble.hpp"

/// These rules say when the job's log warns that later work may overtake a request (C8).
namespace stepd::engine {

/// The step's present call repeats an undo or a cleanup that got a 502 or no answer.
[[nodiscard]] bool repeats_unanswered_undo(const JobState& job, StepIndex step);

/// A trouble with this reason is for the job's log. Its error has the text of the warning, and the
/// details name the `phase` and `attempt` of the call.
inline constexpr std::string_view overtaken_request_reason = "overtaken_request";

/// Returns `trouble_in`, and a trouble for each step whose unanswered request no longer holds back
/// a `finally`, a deferred step or the next job of a queue or schedule after this entry.
[[nodiscard]] std::vector<StepTrouble> troubles_in(const JobState& job, const Entry& entry);

}  // namespace stepd::engine
