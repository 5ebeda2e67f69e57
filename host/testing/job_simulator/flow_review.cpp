#include <algorithm>
#include <ranges>

#include "host/core/definition/step_snapshot.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/why.hpp"
#include "host/testing/job_simulator/flow_run.hpp"
#include "model/left_out.hpp"
#include "model/names.hpp"

namespace stepd::rehearsal {

using namespace engine;

namespace {

/// The error of a step that failed on its own arguments or expressions; else null.
const Error* argument_error(const JobState& job, StepIndex index) {
  const StepState& step = job.steps[index];
  const Error* error = nullptr;
  if (const auto* abandoned = std::get_if<Abandoned>(&step.condition)) {
    if (abandoned->reason == AbandonReason::bad_arguments) return &abandoned->error;
    if (abandoned->reason != AbandonReason::turned_back) error = &abandoned->error;
  } else if (const auto* parked = std::get_if<Parked>(&step.condition)) {
    if (step.last_call == 0) return &parked->error;
    error = &parked->error;
  }
  // A step that was compensated after it failed keeps its error only as the job's cause.
  const bool is_cause =
      job.cause && job.cause->kind == Cause::Kind::step_abandoned && job.cause->step == index;
  if (!error && is_cause) error = &job.cause->error;
  return error && is_value_error(*error) ? error : nullptr;
}

class FlowReview {
 public:
  FlowReview(const FlowRun& run, const Limits& limits) : run_(run), limits_(limits) {}

  PathResult result() && {
    const JobState& root = run_.jobs.front().state;
    result_.ended = word_of(root);
    result_.calls = run_.calls;
    result_.took = root.last_at - root.accepted_at;
    for (const JobRun& job : run_.jobs | std::views::reverse) find_bad_arguments(job);
    if (result_.verdict != Verdict::ok) return std::move(result_);
    for (const JobRun& job : run_.jobs) find_parked(job);
    if (result_.verdict != Verdict::ok) return std::move(result_);
    if (!root.settled) say(Verdict::broken, "O2: the job does not settle, and no step is parked");
    for (const JobRun& job : run_.jobs) find_effects(job);
    if (root.cause) say(Verdict::ok, "it rolls back because " + in_words(root, *root.cause));
    return std::move(result_);
  }

 private:
  void say(Verdict verdict, std::string remark) {
    for (const auto& [forced, written] : run_.rewritten) {
      const std::size_t at = remark.find(forced);
      if (at != std::string::npos) remark.replace(at, forced.size(), written);
    }
    result_.verdict = std::max(result_.verdict, verdict);
    if (std::ranges::count(result_.remarks, remark) == 0) {
      result_.remarks.push_back(std::move(remark));
    }
  }
  static std::string address(const JobRun& job, StepIndex step) {
    return step_address(job.node->address, job.node->job->steps[step].id);
  }

  /// The steps around a body repeat its error, and are not reported.
  void bad_value(const std::string& what, const Error& error) {
    const auto repeats = [&error](const std::string& seen) {
      return error.message.find(seen) != std::string::npos;
    };
    if (std::ranges::any_of(errors_, repeats)) return;
    errors_.push_back(error.message);
    say(Verdict::bad_arguments, what + ": " + error.message);
  }

  void find_bad_arguments(const JobRun& job) {
    for (StepIndex step = 0; step < job.state.steps.size(); ++step) {
      const Error* error = argument_error(job.state, step);
      if (error) bad_value("step \"" + address(job, step) + "\" fails", *error);
    }
    if (job.state.settled != SettledState::succeeded) return;
    const Resolution output = job_output(job.state, limits_.output_bytes_max);
    const auto* error = std::get_if<Error>(&output);
    if (error != nullptr && error->code != output_left_out_code) {
      const std::string owner = job.parent ? '"' + job.node->address + '"' : "the job";
      bad_value("the output of " + owner + " cannot be built", *error);
    }
  }

  void find_parked(const JobRun& job) {
    for (StepIndex step = 0; step < job.state.steps.size(); ++step) {
      const auto* parked = std::get_if<Parked>(&job.state.steps[step].condition);
      if (!parked) continue;
      say(Verdict::parked, "step \"" + address(job, step) + "\" needs an operator (" +
                               std::string(name_of(parked->reason)) + ")");
    }
  }

  [[nodiscard]] bool is_rolled_back(const JobRun& job) const {
    return (job.state.settled && job.state.backward) ||
           (job.parent && !job.node->is_cleanup() && is_rolled_back(run_.jobs[*job.parent]));
  }

  void find_effects(const JobRun& job) {
    if (!is_rolled_back(job)) return;
    for (const StepIndex step : job.applied) {
      if (has_only_read(job.state, step)) continue;
      const StepTypeSnapshot* type = snapshot(job.state, step);
      if (type && type->kind == StepKind::saga) {
        say(Verdict::broken, "F7: step \"" + address(job, step) + "\" is not compensated");
      } else {
        say(Verdict::effect_stays, effect_stays_remark(address(job, step)));
      }
    }
  }

  const FlowRun& run_;
  const Limits& limits_;
  PathResult result_;
  std::vector<std::string> errors_;
};

}  // namespace

bool is_value_error(const Error& error) {
  return error.code == "bad_arguments" || error.code == "unresolved_reference";
}

bool has_only_read(const JobState& job, StepIndex step) {
  const StepTypeSnapshot* type = snapshot(job, step);
  return type != nullptr && only_reads(job.definition->steps[step], *type, args_of(job, step));
}

PathResult review(const FlowRun& run, const Limits& limits) {
  return FlowReview(run, limits).result();
}

std::string effect_stays_remark(const std::string& step) {
  return "what step \"" + step +
         "\" did outside, if anything, stays: it is a plain step, without compensation";
}

}  // namespace stepd::rehearsal
