#include "host/core/engine/stalled_plugins.hpp"

#include <utility>

namespace stepd::engine {

bool StalledPlugins::check(SteadyPoint now) {
  if (!lanes_.is_booked()) {
    check_at_.reset();
    return !std::exchange(targets_, {}).empty();
  }
  if (!check_at_) check_at_ = now + check_every_;
  const bool is_due = *check_at_ <= now;
  if (!is_due && empty()) return false;
  if (is_due) check_at_ = now + check_every_;

  std::vector<std::uint64_t> found;
  std::size_t held = 0;
  for (auto& [id, plugin] : lanes_.plugins()) {
    if (is_due && plugin.taken != 0) ++plugin.checks_without_end;
    if (plugin.checks_without_end < 2) continue;
    const std::size_t booked = plugin.taken + lanes_.waiting_for_cores(&plugin);
    held += booked;
    if (booked >= spare_slots_of_plugin) found.push_back(plugin.target);
  }
  if (held < lanes_.ordinary_slots()) found.clear();
  std::ranges::sort(found);
  return std::exchange(targets_, found) != found;
}

std::size_t StalledPlugins::count_waiting() const {
  std::size_t steps = 0;
  for (const auto& [id, plugin] : lanes_.plugins()) {
    if (contains(plugin.target)) steps += plugin.waiting;
  }
  return steps;
}

}  // namespace stepd::engine
