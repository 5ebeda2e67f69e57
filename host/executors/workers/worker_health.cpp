#include "host/executors/workers/worker_health.hpp"

#include <algorithm>

namespace stepd::workers {
namespace {

using engine::Health;

constexpr std::size_t streak_steps = 3;
constexpr std::size_t false_alarms_max = 4;
constexpr std::size_t failures_shown = 5;
constexpr engine::Duration pause_initial = std::chrono::seconds(5);
constexpr engine::Duration pause_max = std::chrono::minutes(1);
constexpr engine::Duration rest_forgotten_after = std::chrono::minutes(10);
constexpr engine::Duration alarms_forgotten_after = std::chrono::hours(1);
constexpr engine::Duration watched_for = std::chrono::seconds(30);

bool tests_worker(const engine::CallRequest& request) {
  return request.phase == engine::Phase::execute && !request.is_function;
}

}  // namespace

Health WorkerHealth::of(std::string_view type) const {
  const auto found = streaks_.find(type);
  return found == streaks_.end() ? Health::healthy : found->second.health;
}

std::vector<std::string> WorkerHealth::failing_types() const {
  std::vector<std::string> types;
  for (const auto& [type, streak] : streaks_) {
    if (streak.health != Health::healthy) types.push_back(type);
  }
  return types;
}

void WorkerHealth::watch(engine::SteadyPoint now) { watched_until_ = now + watched_for; }

bool WorkerHealth::call_sent(const engine::CallRequest& request, engine::SteadyPoint now) {
  if (of(request.type) != Health::on_trial || !tests_worker(request)) return false;
  Streak& streak = streaks_.at(request.type);
  streak.health = Health::resting;
  streak.paused_at = now;
  streak.pause = std::min(2 * streak.pause, pause_max);
  return true;
}

bool WorkerHealth::call_ended(const engine::CallRequest& request, const engine::Outcome& outcome,
                              engine::SteadyPoint sent_at, engine::Now now) {
  if (outcome.kind == engine::OutcomeKind::succeeded ||
      outcome.kind == engine::OutcomeKind::suspended) {
    return !streaks_.empty() && tests_worker(request) && succeeded(request.type, sent_at);
  }
  if (!engine::is_charged_failure(outcome.kind)) return false;
  if (failures_.size() == failures_shown) failures_.erase(failures_.begin());
  failures_.push_back(
      {request.id.job, request.tenant, request.step, request.type, outcome.error.code, now.wall});
  if (!tests_worker(request)) return false;
  watch(now.steady);
  return failed(request, sent_at, now.steady);
}

/// A long call from before the streak says nothing about the worker's present state.
bool WorkerHealth::succeeded(std::string_view type, engine::SteadyPoint sent_at) {
  const auto found = streaks_.find(type);
  if (found == streaks_.end()) return false;
  Streak& streak = found->second;
  const bool was_failing = streak.health != Health::healthy;
  if (was_failing && sent_at < streak.began_at) return false;
  const bool is_false_alarm = was_failing && !streak.has_failed_trial;
  streak = {
      .false_alarms = std::min(streak.false_alarms + (is_false_alarm ? 1 : 0), false_alarms_max),
      .failed_at = streak.failed_at};
  if (streak.false_alarms == 0) streaks_.erase(found);
  return was_failing;
}

bool WorkerHealth::failed(const engine::CallRequest& request, engine::SteadyPoint sent_at,
                          engine::SteadyPoint now) {
  Streak& streak = streaks_[request.type];
  streak.failed_at = now;
  if (streak.health != Health::healthy) {
    if (streak.pause > pause_initial && sent_at >= streak.paused_at) streak.has_failed_trial = true;
    return false;
  }
  if (streak.steps.empty()) streak.began_at = now;
  streak.steps.emplace(request.id.job, request.step_index);
  if (streak.steps.size() < streak_steps << streak.false_alarms) return false;
  streak.health = Health::resting;
  streak.paused_at = now;
  streak.pause = pause_initial;
  return true;
}

bool WorkerHealth::check_times(engine::SteadyPoint now) {
  bool has_changed = false;
  for (auto& [type, streak] : streaks_) {
    if (now - streak.failed_at >= alarms_forgotten_after) streak.false_alarms = 0;
    if (streak.health == Health::healthy) continue;
    watch(now);
    if (now - streak.failed_at >= (streak.has_failed_trial ? rest_forgotten_after : pause_max)) {
      streak = {.false_alarms = streak.false_alarms, .failed_at = streak.failed_at};
      has_changed = true;
    } else if (streak.health == Health::resting && now - streak.paused_at >= streak.pause) {
      streak.health = Health::on_trial;
      has_changed = true;
    }
  }
  if (now >= watched_until_) watched_until_ = {};
  return has_changed;
}

}  // namespace stepd::workers
