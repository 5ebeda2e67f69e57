#pragma once

#include <optional>

#include "host/executors/plugin_loader/containment.hpp"
#include "host/executors/plugin_worker/call.hpp"

namespace stepd::plugin_worker {

class Session;

/// Completes the arguments from this build's schema. Returns an outcome if they do not fit (U4).
[[nodiscard]] std::optional<engine::Outcome> check_arguments(Call& call);

/// Runs the call in its plugin's process. If it was sent ahead, it is the next one of `ahead`.
[[nodiscard]] engine::Outcome execute(Session& session, Call& call, plugin::CallsAhead* ahead);

}  // namespace stepd::plugin_worker
