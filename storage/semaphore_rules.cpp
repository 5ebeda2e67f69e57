#include "storage/semaphore_rules.hpp"

#include <algorithm>
#include <chrono>
#include <limits>

namespace stepd::storage {
namespace {

using engine::SemaphoreLevel;

constexpr std::int64_t unlimited = std::numeric_limits<std::int32_t>::max();

/// A key that is not called any more does not keep its failures for ever.
constexpr engine::Duration failures_kept = std::chrono::days(1);

bool has_rate(const SemaphoreLevel& level) { return level.interval > engine::Duration::zero(); }

std::int64_t tokens(const Semaphore& semaphore, const SemaphoreLevel& level,
                    engine::TimePoint now) {
  if (!has_rate(level)) return unlimited;
  const engine::Duration spent = std::max(semaphore.full_at, now) - now;
  return (level.interval * level.burst - spent) / level.interval;
}

std::int64_t free_places(const Semaphore& semaphore, const SemaphoreLevel& level) {
  if (level.concurrency == 0) return unlimited;
  return std::int64_t{level.concurrency} - semaphore.counts.granted - semaphore.counts.running();
}

}  // namespace

engine::Duration quiet_period(const SemaphoreLevel& level) {
  return level.breaker_failures == 0 ? level.breaker_pause : engine::Duration::zero();
}

engine::TimePoint quiet_until(const Semaphore& semaphore, const SemaphoreLevel& level) {
  const engine::Duration quiet = quiet_period(level);
  return quiet == engine::Duration::zero() ? engine::TimePoint{} : semaphore.failed_at + quiet;
}

void adapt(Semaphore& semaphore, const SemaphoreLevel& level, engine::TimePoint now) {
  semaphore.full_at = has_rate(level)
                          ? std::min(semaphore.full_at, now + level.interval * level.burst)
                          : engine::TimePoint{};
  if (level.breaker_failures == 0) semaphore.failures = 0;
  semaphore.failed_at = std::min(semaphore.failed_at, now);
  semaphore.open = semaphore.failures != 0 && semaphore.failures >= level.breaker_failures;
  if (!semaphore.open) semaphore.trial = 0;
}

std::int64_t grantable(const Semaphore& semaphore, const SemaphoreLevel& level,
                       engine::TimePoint now) {
  const PermitCounts& counts = semaphore.counts;
  const std::int64_t by_time =
      now < quiet_until(semaphore, level) ? 0 : tokens(semaphore, level, now) - counts.granted;
  std::int64_t count = std::min(
      {counts.waiting, free_places(semaphore, level), std::max(by_time, counts.waiting_first)});
  if (semaphore.open) {
    const bool may_try = semaphore.trial == 0 && now >= semaphore.failed_at + level.breaker_pause;
    count = std::min<std::int64_t>(count, may_try ? 1 : 0);
  }
  return std::max<std::int64_t>(count, 0);
}

bool allows_use(const Semaphore& semaphore, const SemaphoreLevel& level,
                const engine::Permit& permit, std::int64_t others, engine::TimePoint now) {
  if (semaphore.open && semaphore.trial != permit.ticket) return false;
  if (level.concurrency != 0 && semaphore.counts.running() + others >= level.concurrency)
    return false;
  return permit.first || tokens(semaphore, level, now) > others;
}

void charge_rate(Semaphore& semaphore, const SemaphoreLevel& level, engine::TimePoint now) {
  if (has_rate(level)) semaphore.full_at = std::max(semaphore.full_at, now) + level.interval;
}

void note_call_end(Semaphore& semaphore, const SemaphoreLevel& level,
                   const engine::PermitUpdate& release, engine::TimePoint now) {
  if (level.breaker_failures == 0 || release.health == engine::CallHealth::not_made) return;
  const bool has_failed = release.health == engine::CallHealth::failing;
  if (release.health == engine::CallHealth::healthy) {
    semaphore.failures = 0;
  } else if (has_failed || semaphore.trial == release.ticket) {
    if (has_failed && semaphore.failures < unlimited) ++semaphore.failures;
    semaphore.failed_at = now;
  }
  adapt(semaphore, level, now);
}

std::optional<engine::TimePoint> next_by_rate(const Semaphore& semaphore,
                                              const SemaphoreLevel& level) {
  if (!has_rate(level)) return engine::TimePoint{};
  const std::int64_t spare = std::int64_t{level.burst} - semaphore.counts.granted - 1;
  if (spare < 0) return std::nullopt;
  return semaphore.full_at - level.interval * spare;
}

std::optional<engine::TimePoint> next_grant(const Semaphore& semaphore,
                                            const SemaphoreLevel& level) {
  const PermitCounts& counts = semaphore.counts;
  if (counts.waiting == 0 || free_places(semaphore, level) <= 0 || semaphore.trial != 0) {
    return std::nullopt;
  }
  const auto by_rate = counts.waiting_first > 0 ? std::optional(engine::TimePoint{})
                                                : next_by_rate(semaphore, level);
  if (!by_rate) return by_rate;
  if (semaphore.open) return std::max(*by_rate, semaphore.failed_at + level.breaker_pause);
  return counts.waiting_first > 0 ? by_rate : std::max(*by_rate, quiet_until(semaphore, level));
}

engine::TimePoint forgettable_at(const Semaphore& semaphore, const SemaphoreLevel& level) {
  if (semaphore.failures == 0) return semaphore.full_at;
  return std::max(semaphore.full_at, semaphore.failed_at + level.breaker_pause + failures_kept);
}

}  // namespace stepd::storage
