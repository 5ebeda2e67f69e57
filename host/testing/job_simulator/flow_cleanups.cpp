#include <algorithm>
#include <string>
#include <utility>

#include "host/testing/job_simulator/flow_paths.hpp"

/// The paths of races, timeouts, compensations and `finally` (G1 to G4).
namespace stepd::rehearsal {

using namespace engine;

namespace {

/// Returns whether one of the node's jobs in the run is such.
template <class Predicate>
bool has_job(const FlowRun& run, const JobNode* node, const Predicate& is_such) {
  return std::ranges::any_of(run.jobs, [&](const JobRun& job) {
    return job.node == node && !job.is_undo && is_such(job.state);
  });
}

bool has_timed_out(const JobState& job) {
  return job.cause && job.cause->kind == Cause::Kind::deadline &&
         job.cause->error.code == timed_out_code;
}

bool has_run_finally_after_rollback(const JobState& job) {
  return job.ending && job.ending->state != SettledState::succeeded;
}

}  // namespace

void FlowPaths::explore_race(const JobNode& node, const Branch& branch, const std::string& side,
                             const Variation& variation) {
  Variation failing = variation;
  for (std::size_t index = 0; index < branch.racers.size(); ++index) {
    const std::string& id = branch.racers[index].job->name;
    failing.refusals[labelled(side, id)] = {.code = "refused"};
    const std::string name = labelled(side, id + "_wins");
    Variation winning = variation;
    winning.winners[side] = index;
    const auto won = run(name, winning);
    if (!won) return;
    const auto race = won->races.find(side);
    const bool has_lost =
        race != won->races.end() && !race->second.winner.empty() && race->second.winner != id;
    if (has_lost && review(*won, setting_.limits).verdict != Verdict::bad_arguments) {
      omit(name, "it fails, or \"" + race->second.winner + "\" wins without calling a step");
      continue;
    }
    record(name, *won);
    explore_body(node, branch.racers[index], winning, *won);
  }
  const std::string name = labelled(side, "all_fail");
  if (const auto lost = run(name, std::move(failing))) record(name, *lost);
}

void FlowPaths::explore_timeout(const JobNode& body, Variation variation) {
  const std::string name = labelled(body.address, timed_out_code);
  variation.hanging.insert(body.address);
  const auto late = run(name, std::move(variation));
  if (!late) return;
  if (has_job(*late, &body, has_timed_out)) return record(name, *late);
  omit(name, "the body ends before its timeout, or cannot roll back past the pivot");
}

/// A compensation sees the step's output after a success, and none after a failure.
void FlowPaths::explore_compensation(const JobNode& node, const StepDefinition& step,
                                     const Variation& variation) {
  const std::string address = step_address(node.address, step.id);
  const Branch& branch = step.compensation->branches.front();
  const JobNode* body = tree_.node_of(node, branch.body);
  bool is_explored = false;
  for (const bool is_in_doubt : {false, true}) {
    const std::string name = labelled(address, is_in_doubt ? "compensate_in_doubt" : "compensate");
    Variation undoing = variation;
    (is_in_doubt ? undoing.failing : undoing.cancelled_in).insert(address);
    const auto undone = run(name, undoing);
    if (!undone) return;
    const bool has_run = has_job(*undone, body, [](const JobState&) { return true; });
    if (!has_run && !(is_in_doubt && branch.only_if_done)) {
      omit(name, "the job does not roll back from the pivot on");
      continue;
    }
    record(name, *undone);
    if (has_run && !std::exchange(is_explored, true)) explore(*body, undoing, *undone);
  }
}

/// The job fails or is cancelled in its first call, so `finally` sees as few outputs as it can.
void FlowPaths::explore_finally(const JobNode& node, const Variation& variation) {
  Variation failing = variation;
  failing.refusals[node.address] = {.code = "refused"};
  Variation cancelling = variation;
  for (const StepDefinition& step : node.job->steps) {
    if (!step.is_finally) cancelling.cancelled_in.insert(step_address(node.address, step.id));
  }
  const auto play = [&](std::string_view label, const Variation& varied) {
    const std::string name = labelled(step_address(node.address, finally_step), label);
    const auto ended = run(name, varied);
    if (!ended) return;
    if (has_job(*ended, &node, has_run_finally_after_rollback)) return record(name, *ended);
    omit(name, "the job does not roll back from its first step");
  };
  play("after_failure", failing);
  play("after_cancel", cancelling);
}

}  // namespace stepd::rehearsal
