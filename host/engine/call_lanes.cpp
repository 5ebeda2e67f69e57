#include "host/engine/call_lanes.hpp"

#include <iterator>
#include <utility>

#include "host/model/record.hpp"

namespace stepd::engine {

void CallLanes::wait(Tenant& tenant, bool quick, ReadyStep step, Turn turn) {
  Share& share = tenant.share(quick);
  const std::int32_t level = turn.first ? priority_max + 1 : turn.priority;
  Line& line = share.lines[level];
  if (line.steps.empty()) {
    line.share = &share;
    line.level = level;
    lane(quick).lines.push_back(&line);
  }
  const Place place{!turn.first, turn_of(turn.since, turn.priority), ++places_given_};
  auto before = line.steps.end();  // only compensations of mixed priorities go further ahead
  while (before != line.steps.begin() && place < std::prev(before)->place) --before;
  line.steps.insert(before, {place, step, turn.priority});
  if (share.waiting++ == 0) share.since = places_given_;
  ++lane(quick).waiting;
}

void CallLanes::take_back(JobId job) {
  for (Lane* each : {&quick_, &steady_}) {
    for (Line* line : each->lines) {
      const std::size_t removed =
          line->steps.remove_if([job](const Waiting& waiting) { return waiting.step.job == job; });
      line->share->waiting -= removed;
      each->waiting -= removed;
    }
    std::erase_if(each->lines, [](const Line* line) { return line->steps.empty(); });
  }
}

/// Linear in the number of lines, which the jobs in memory bound.
std::vector<CallLanes::Line*>::iterator CallLanes::next_line(Lane& lane) {
  if (lane.lines.size() == 1) return lane.lines.begin();
  const auto place_of = [](const Line* line) -> const Place& { return line->steps.front().place; };
  const auto rank_of = [&](const Line* line) {
    return std::tie(line->share->taken, line->share->since, place_of(line));
  };
  auto best = std::ranges::min_element(lane.lines, {}, place_of);
  const std::int32_t priority = (*best)->steps.front().priority;
  for (auto line = lane.lines.begin(); line != lane.lines.end(); ++line) {
    if ((*line)->level >= priority && rank_of(*line) < rank_of(*best)) best = line;
  }
  return best;
}

std::optional<ReadyStep> CallLanes::next() {
  for (Lane* each : {&quick_, &steady_}) {
    if (each->lines.empty() || each->taken >= each->max) continue;
    const auto chosen = next_line(*each);
    Line& line = **chosen;
    const ReadyStep step = line.steps.front().step;
    line.steps.pop_front();
    --each->waiting;
    --line.share->waiting;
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
