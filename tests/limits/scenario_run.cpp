#include <algorithm>
#include <map>
#include <tuple>

#include "base/json/json_cursor.hpp"
#include "tests/limits/scenarios.hpp"

namespace stepd::limits_tests {

using namespace engine;
using std::chrono::milliseconds;

namespace {

class ScenarioRun {
 public:
  ScenarioRun(const Scenario& scenario, const HostOptions& options)
      : scenario_(scenario), host_(options) {}

  ScenarioResult result() {
    constexpr int rounds_max = 1000;
    for (int round = 0;; ++round) {
      if (round == rounds_max) throw Breach("Q3: the scenario does not end");
      host_.settle();
      if (!end_call() && !act() && !pass_time()) break;
    }
    host_.finish();
    ScenarioResult result{.timeline = host_.timeline(),
                          .jobs = host_.judge().jobs().size(),
                          .commits = host_.commits()};
    for (const auto& [id, job] : host_.judge().jobs()) {
      const JobState& state = job.state;
      if (!state.settled) throw Breach("Q3: job " + state.definition->name + " waits for ever");
      if (!state.cause) continue;
      result.failures.append(result.failures.empty() ? "" : " ")
          .append(state.definition->name + ":")
          .append(state.cause->error.code);
    }
    return result;
  }

  void operator()(const SemaphoreSpec& spec) { host_.define(spec); }
  void operator()(const ScheduleSpec& spec) { host_.define(spec); }
  void operator()(const JobSpec& spec) { host_.submit(spec); }
  void operator()(const Downtime& down) { host_.crash(down.length); }
  void operator()(const ClockLeap& leap) { host_.leap(leap.by); }
  void operator()(const VerbFor& asked) {
    for (const auto& [id, job] : host_.judge().jobs()) {
      if (job.state.definition->name == asked.job) return host_.ask(id, asked.verb);
    }
    throw Breach("J2: there is no job " + asked.job);
  }

 private:
  using StepName = std::tuple<JobId, StepIndex, Phase>;

  [[nodiscard]] Duration now() const { return host_.now().steady.time_since_epoch(); }

  static StepName step_of(const CallRequest& call) {
    return {call.id.job, call.step_index, call.phase};
  }

  Duration end_of(const TestHost::Call& call) {
    if (call.is_stopped) return now();
    const CallRequest& request = call.request;
    const int takes = request.phase == Phase::compensate
                          ? 100
                          : std::stoi(std::string(text::child(request.args.view(), "takes_ms")));
    return ends_.try_emplace(step_of(request), now() + milliseconds(takes)).first->second;
  }

  bool end_call() {
    for (std::size_t index = 0; index < host_.calls().size(); ++index) {
      const TestHost::Call& call = host_.calls()[index];
      if (end_of(call) > now()) continue;
      OutcomeKind outcome = call.is_stopped ? OutcomeKind::cancelled : OutcomeKind::succeeded;
      if (now() < milliseconds(scenario_.outage_ms)) {
        outcome = OutcomeKind::retry;
        ends_.erase(step_of(call.request));
      }
      host_.end_call(index, outcome);
      return true;
    }
    return false;
  }

  bool act() {
    if (next_ == scenario_.acts.size() || milliseconds(scenario_.acts[next_].at_ms) > now()) {
      return false;
    }
    std::visit(*this, scenario_.acts[next_++].what);
    return true;
  }

  bool pass_time() {
    std::vector<Duration> waits;
    if (const auto sleep = host_.sleeps_for()) waits.push_back(*sleep);
    if (next_ < scenario_.acts.size()) {
      waits.push_back(milliseconds(scenario_.acts[next_].at_ms) - now());
    }
    for (const TestHost::Call& call : host_.calls()) waits.push_back(end_of(call) - now());
    if (!waits.empty()) host_.pass(std::ranges::min(waits));
    return !waits.empty();
  }

  const Scenario& scenario_;
  TestHost host_;
  std::size_t next_ = 0;
  std::map<StepName, Duration> ends_;
};

}  // namespace

ScenarioResult run_scenario(const Scenario& scenario, const HostOptions& options) {
  return ScenarioRun(scenario, options).result();
}

}  // namespace stepd::limits_tests
