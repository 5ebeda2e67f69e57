#include "host/core/engine/left_sessions.hpp"

namespace stepd::engine {

void LeftSessions::add(const SessionLeft& left, SteadyPoint now, Duration kept) {
  std::erase_if(pools_, [&](const auto& each) { return now - each.second.first_left_at > kept; });
  Pool& pool = pools_.try_emplace({left.run, left.pool}, Pool{.first_left_at = now}).first->second;
  pool.named.insert(left.named.begin(), left.named.end());
  if (!pool.shares.insert(left.share).second) return;
  pool.sum += left.share;
  pool.rosters.emplace(pool.sum, now);
}

std::optional<SteadyPoint> LeftSessions::lacked_since(const CallId& call,
                                                      const StepState& step) const {
  for (const auto& [key, pool] : pools_) {
    const auto roster = pool.rosters.find(step.worker.session_token);
    if (key.second == step.module && roster != pool.rosters.end() && !pool.named.contains(call))
      return roster->second;
  }
  return std::nullopt;
}

}  // namespace stepd::engine
