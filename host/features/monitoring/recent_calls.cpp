#include "host/features/monitoring/recent_calls.hpp"

#include <array>
#include <numeric>

#include "model/flow.hpp"

namespace stepd::http {
namespace {

using engine::OutcomeKind;

/// The step's own doing, and no end that it could go on from.
constexpr std::array failures{OutcomeKind::retry,     OutcomeKind::refused,
                              OutcomeKind::failed,    OutcomeKind::effect_unknown,
                              OutcomeKind::timed_out, OutcomeKind::crashed,
                              OutcomeKind::bad_answer};

}  // namespace

CallCount calls_over(const runtime::StepLoad& load) {
  const runtime::StepCount& count = load.count;
  CallCount over{.calls =
                     std::accumulate(count.ended.begin(), count.ended.end(), std::uint64_t{0})};
  for (const OutcomeKind kind : failures) {
    // With these stepd.flow passes on the failure of a body, which is counted where it happened.
    const bool is_final = kind == OutcomeKind::refused || kind == OutcomeKind::failed;
    if (is_final && load.type == engine::flow_step_type) continue;
    over.failed += count.ended[static_cast<std::size_t>(kind)];
  }
  return over;
}

RecentCalls::Minute RecentCalls::since_last(engine::TimePoint now,
                                            const std::vector<runtime::StepLoad>& loads) const {
  Minute minute{.end = now, .types = {}};
  for (const runtime::StepLoad& load : loads) {
    const CallCount over = calls_over(load);
    const auto known = counted_.find(load.type);
    const CallCount before = known == counted_.end() ? CallCount{} : known->second;
    if (over.calls <= before.calls) continue;  // also where a note of later was faster
    minute.types[load.type] = {over.calls - before.calls, over.failed - before.failed};
  }
  return minute;
}

void RecentCalls::note(engine::TimePoint now, const std::vector<runtime::StepLoad>& loads) {
  const std::scoped_lock lock(mutex_);
  minutes_.push_back(since_last(now, loads));
  if (minutes_.size() > minutes_max) minutes_.pop_front();
  for (const runtime::StepLoad& load : loads) counted_[load.type] = calls_over(load);
}

std::vector<RecentCalls::Minute> RecentCalls::minutes(
    engine::TimePoint now, const std::vector<runtime::StepLoad>& loads) const {
  const std::scoped_lock lock(mutex_);
  std::vector<Minute> all(minutes_.begin(), minutes_.end());
  all.push_back(since_last(now, loads));
  return all;
}

}  // namespace stepd::http
