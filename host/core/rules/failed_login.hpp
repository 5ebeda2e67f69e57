#pragma once

#include "host/core/rules/job_state.hpp"

/// Only an operator can correct a connection's login, so a step waits for that (X91).
namespace stepd::engine {

/// Says whether this error of the step's call reports that its connection could not log in.
[[nodiscard]] bool is_failed_login(const JobState& job, StepIndex step, const Error& error);

/// Says whether the call has failed to log in and uses no attempt. A job that limits the step's
/// attempts or catches the error has its own plan for the failure.
[[nodiscard]] bool waits_for_login(const JobState& job, StepIndex step, const Error& error);

/// Returns the wait after such a call. It grows with the calls, because the attempts stand still.
[[nodiscard]] Duration login_backoff(const JobState& job, StepIndex step);

}  // namespace stepd::engine
