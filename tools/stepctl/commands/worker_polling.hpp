#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <thread>

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {

/// Gives the list of workers to `is_over` until that returns true or the time has passed. Returns
/// the exit code if the daemon has refused the request, after printing why.
[[nodiscard]] inline std::optional<ExitCode> poll_workers(
    const Session& session, std::optional<Span> at_most,
    const std::function<bool(const api::Workers&)>& is_over) {
  constexpr std::chrono::milliseconds between_looks(200);
  constexpr int unavailable = 503;
  const auto begin = std::chrono::steady_clock::now();
  while (true) {
    const Answer answer = session.client.get("/v1/workers");
    if (!answer.is_good() && answer.status != unavailable) return refuse(session, answer);
    const auto list = response_in<api::Workers>(answer);
    if (list && is_over(*list)) return std::nullopt;
    if (at_most && std::chrono::steady_clock::now() - begin >= *at_most) return std::nullopt;
    std::this_thread::sleep_for(between_looks);
  }
}

}  // namespace stepd::stepctl
