#include "host/core/engine/call_lanes.hpp"

#include <iterator>
#include <utility>

#include "model/record.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::engine {

CallLanes::Plugin* CallLanes::plugin(std::string_view id) {
  if (spare_slots_ == 0) return nullptr;
  const auto known = plugins_.find(id);
  if (known != plugins_.end()) return &known->second;
  const StepType name{.name = "plugin " + std::string(id)};  // No step type has such a name.
  return &plugins_.emplace(id, Plugin{.target = target_of(name, true)}).first->second;
}

void CallLanes::wait(Tenant& tenant, bool quick, ReadyStep step, Turn turn) {
  Share& share = tenant.share(quick);
  const std::int32_t level = turn.first ? priority_max + 1 : turn.priority;
  Line& line = share.lines[{level, turn.plugin, turn.cores}];
  if (line.steps.empty()) {
    line.share = &share;
    line.level = level;
    line.plugin = turn.plugin;
    line.cores = turn.cores;
    lane(quick).lines.push_back(&line);
  }
  const Place place{!turn.first, turn_of(turn.since, turn.priority), ++places_given_};
  auto before = line.steps.end();  // only compensations of mixed priorities go further ahead
  while (before != line.steps.begin() && place < std::prev(before)->place) --before;
  line.steps.insert(before, {place, step, turn.priority});
  if (share.waiting++ == 0) share.since = places_given_;
  if (turn.plugin != nullptr) ++turn.plugin->waiting;
  ++lane(quick).waiting;
}

void CallLanes::take_back(JobId job) {
  for (Lane* each : {&quick_, &steady_}) {
    for (Line* line : each->lines) {
      const std::size_t removed =
          line->steps.remove_if([job](const Waiting& waiting) { return waiting.step.job == job; });
      line->share->waiting -= removed;
      if (line->plugin != nullptr) line->plugin->waiting -= removed;
      each->waiting -= removed;
    }
    std::erase_if(each->lines, [](const Line* line) { return line->steps.empty(); });
  }
}

void CallLanes::set_at_quota(Tenant& tenant, bool is_at_quota) {
  if (std::exchange(tenant.steady_.is_at_quota, is_at_quota) == is_at_quota) return;
  tenant.quick_.is_at_quota = is_at_quota;
  tenants_at_quota_ = is_at_quota ? tenants_at_quota_ + 1 : tenants_at_quota_ - 1;
}

std::size_t CallLanes::waiting_for_quota(const Lane& lane) {
  std::size_t steps = 0;
  for (const Line* line : lane.lines) steps += line->share->is_at_quota ? line->steps.size() : 0;
  return steps;
}

std::size_t CallLanes::waiting_for_cores(const Plugin* plugin) const {
  std::size_t steps = 0;
  for (const Line* line : steady_.lines) {
    if (line->share->is_at_quota || (plugin != nullptr && line->plugin != plugin)) continue;
    if (line->lacks_cores()) steps += line->steps.size();
  }
  return steps;
}

/// Linear in the number of lines, which the jobs in memory bound.
std::vector<CallLanes::Line*>::iterator CallLanes::next_line(Lane& lane) {
  const auto may_start = [is_full = lane.taken >= lane.max](const Line* line) {
    if (line->share->is_at_quota || line->lacks_cores()) return false;
    return !is_full || (line->plugin != nullptr && line->plugin->taken < spare_slots_of_plugin);
  };
  auto best = std::ranges::find_if(lane.lines, may_start);
  if (lane.lines.size() == 1 || best == lane.lines.end()) return best;
  const auto place_of = [](const Line* line) -> const Place& { return line->steps.front().place; };
  const auto rank_of = [&](const Line* line) {
    return std::tie(line->share->taken, line->share->since, place_of(line));
  };
  for (auto line = best; line != lane.lines.end(); ++line) {
    if (may_start(*line) && place_of(*line) < place_of(*best)) best = line;
  }
  const std::int32_t priority = (*best)->steps.front().priority;
  for (auto line = lane.lines.begin(); line != lane.lines.end(); ++line) {
    if (may_start(*line) && (*line)->level >= priority && rank_of(*line) < rank_of(*best))
      best = line;
  }
  return best;
}

std::optional<ReadyStep> CallLanes::next() {
  for (Lane* each : {&quick_, &steady_}) {
    const std::size_t spare = each == &steady_ ? spare_slots_ : 0;
    if (each->lines.empty() || each->taken >= each->max + spare) continue;
    const auto chosen = next_line(*each);
    if (chosen == each->lines.end()) continue;
    Line& line = **chosen;
    const ReadyStep step = line.steps.front().step;
    line.steps.pop_front();
    --each->waiting;
    --line.share->waiting;
    if (line.plugin != nullptr) --line.plugin->waiting;
    line.share->since = ++places_given_;
    if (line.steps.empty()) {
      *chosen = each->lines.back();
      each->lines.pop_back();
    }
    return step;
  }
  return std::nullopt;
}

}  // namespace stepd::engine
