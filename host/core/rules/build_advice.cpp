#include "host/core/rules/build_advice.hpp"

#include "host/core/rules/job_machine.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

std::string way_around_pin(const JobState& job) {
  const bool can_cancel = !job.past_pivot && !job.backward && !cleans_up(*job.definition);
  return can_cancel ? "cancel the job and submit it again" : "skip the step";
}

}  // namespace

std::string advice_on_fixed_build(const JobState& job, StepIndex step, const Catalogue& catalogue,
                                  const Error& error) {
  const StepState& state = job.steps[step];
  if (state.phase == Phase::execute || is_run_by_host(job, step)) return {};
  const StepType* next = build_for(job, step, catalogue);
  const StepType* loaded = catalogue.find(job.definition->steps[step].type);
  if (next == nullptr || loaded == nullptr || next->is_of_workers()) return {};
  const bool is_replaced = loaded->module != next->module;
  if (!is_replaced && (error.code != "exception" || next->module != state.bound_to ||
                       catalogue.connectors.contains(next->name))) {
    return {};
  }
  const std::string stays =
      std::string("; the ") + (state.phase == Phase::probe ? "probe" : "compensation") +
      " stays on " + (is_replaced ? "the earlier build " : "the build ") + next->plugin;
  const StepTypeSnapshot& recorded = known_snapshot(job, step);
  if (recorded.build) return stays + ", and no fix reaches it because the job has pin exact";
  if (!is_replaced) return stays + " until you deploy a fix and run `stepctl job retry`";
  if (job.definition->pin != Pin::latest &&
      (recorded.version < loaded->accepts_from || loaded->version < recorded.version)) {
    return stays + " until you deploy a fix that accepts version " +
           std::to_string(recorded.version) + " of the step and run `stepctl job retry`";
  }
  return stays + " until `stepctl job retry` moves it to the deployed build " + loaded->plugin;
}

std::string advice_on_timeout(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepDefinition& definition = job.definition->steps[step];
  const StepState& state = job.steps[step];
  if (state.last_error.code != timed_out_code || has_bodies(job, step) ||
      state.phase != Phase::execute || catalogue.connectors.contains(definition.type)) {
    return {};
  }
  if (definition.timeout || definition.heartbeat) {
    return ". The job sets this timeout itself, so a deploy does not change it";
  }
  return ". If the step needs more time, raise its timeout and deploy; this job then gets it too";
}

bool is_pinned_to_plugin(const JobState& job, StepIndex step) {
  const StepTypeSnapshot* recorded = snapshot(job, step);
  return recorded != nullptr && recorded->build && !is_pool_build(*recorded->build);
}

std::string advice_on_bug(const JobState& job, StepIndex step) {
  if (is_pinned_to_plugin(job, step)) {
    return "no fix reaches this job because it has pin exact, so " + way_around_pin(job);
  }
  std::string advice = "deploy a fix";
  if (known_snapshot(job, step).build) advice += " with the same steps and build label (pin exact)";
  return job.past_pivot ? advice : advice + ", or cancel the job";
}

std::string advice_on_missing_build(const JobState& job, StepIndex step) {
  const std::string remedy = is_pinned_to_plugin(job, step)
                                 ? "deploy it again (if it was rolled back, reinstate it)"
                                 : "start a worker of that build";
  return remedy + ", or " + way_around_pin(job);
}

}  // namespace stepd::engine
