#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "host/engine/engine.hpp"
#include "host/model/names.hpp"
#include "host/rules/request_doubts.hpp"
#include "host/runtime/logs/job_logs.hpp"
#include "host/text/json_cursor.hpp"

/// A job's log includes those of its bodies, so it shows their doubts at any depth and number (C8).
namespace stepd::runtime {

/// Warns of each call that may overtake an earlier request of its step.
inline void log_doubts(JobLogs& logs, const std::vector<engine::BoxedCall>& starts) {
  for (const engine::BoxedCall& call : starts) {
    if (!call->may_overtake) continue;
    logs.add({*call,
              STEPD_LOG_WARNING,
              "in doubt: a request of this step was never answered; check that the service does "
              "not carry it out after this call",
              {}});
  }
}

/// Warns of the requests that a turn stops waiting for. Call it before the turn's commit, which
/// then stores the lines, because a settled job has no later commit.
inline void log_doubts(JobLogs& logs, const engine::Turn& turn) {
  for (const engine::CommitEffect& effect : turn.effects) {
    const auto* told = std::get_if<engine::TellTrouble>(&effect.action);
    if (told == nullptr || told->trouble->reason != engine::overtaken_request_reason) continue;
    const engine::StepTrouble& doubt = *told->trouble;
    const std::string_view details = doubt.error.details.view();
    const bool compensates =
        text::stands_for(text::child(details, "phase"), engine::name_of(engine::Phase::compensate));
    const auto attempt = std::stoul(std::string(text::child(details, "attempt")));
    const engine::CallRequest call{
        .id = {doubt.job, doubt.call},
        .step = doubt.step,
        .phase = compensates ? engine::Phase::compensate : engine::Phase::execute,
        .attempt = static_cast<std::uint32_t>(attempt)};
    logs.add({call, STEPD_LOG_WARNING, doubt.error.message, {}});
  }
}

}  // namespace stepd::runtime
