#include "host/core/cluster/database_clock.hpp"

#include <algorithm>

namespace stepd::cluster {

engine::Duration DatabaseClock::Offset::at(engine::SteadyPoint now) const {
  constexpr int slowed_by_one_in = 10;
  return std::max(to, from - (now - since) / slowed_by_one_in);
}

void DatabaseClock::adjust(engine::TimePoint shown, engine::SteadyPoint asked_at) {
  constexpr engine::Duration leap_min = std::chrono::seconds(1);
  const std::scoped_lock lock(mutex_);
  const engine::SteadyPoint now = local_.steady();
  const engine::Duration lowest = shown.time_since_epoch() - now.time_since_epoch();
  const engine::Duration highest = shown.time_since_epoch() - asked_at.time_since_epoch();
  engine::Duration current = offset_ ? std::max(offset_->at(now), lowest) : lowest;
  if (current - highest > leap_min) current = lowest;
  offset_ = Offset{.since = now, .from = current, .to = std::min(current, highest)};
}

engine::Now DatabaseClock::now() const {
  const std::scoped_lock lock(mutex_);
  if (!offset_) return local_.now();
  const engine::SteadyPoint now = local_.steady();
  return {.wall = engine::TimePoint(now.time_since_epoch() + offset_->at(now)), .steady = now};
}

std::string DatabaseClock::trouble() const {
  constexpr std::chrono::seconds tolerated{5};
  const std::scoped_lock lock(mutex_);
  if (!offset_) return {};
  const engine::Now local = local_.now();
  const auto ahead = std::chrono::round<std::chrono::seconds>(
      local.wall.time_since_epoch() - local.steady.time_since_epoch() - offset_->to);
  if (std::chrono::abs(ahead) <= tolerated) return {};
  return "this machine's clock is " + std::to_string(std::chrono::abs(ahead).count()) + " s " +
         (ahead.count() > 0 ? "ahead of" : "behind") +
         " the database's. Jobs follow the database's clock; synchronise both with NTP";
}

}  // namespace stepd::cluster
