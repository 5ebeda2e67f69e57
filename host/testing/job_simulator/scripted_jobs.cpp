#include "host/testing/job_simulator/scripted_jobs.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "host/core/definition/step_graph.hpp"
#include "host/core/rules/rules.hpp"

namespace stepd::rehearsal {

using namespace engine;

namespace {

using StepSet = std::set<StepIndex>;

JobDefinition without_control_flow(const JobRun& run) {
  JobDefinition job = *run.state.definition;
  job.parent.reset();
  job.key_root.clear();
  if (job.steps.back().is_finally) job.steps.pop_back();  // The runs of the whole job play it.
  if (job.enclosure) {
    // Past the pivot a failure parks the step, unless a handler takes it (F8).
    const auto takes_any = [](const CatchFilter& filter) { return filter.codes.empty(); };
    if (std::ranges::any_of(job.enclosure->catches, takes_any)) {
      job.enclosure->past_pivot = false;
      job.enclosure->is_in_cleanup = false;
    }
    job.enclosure->catches.clear();
  }
  for (StepIndex index = 0; index < job.steps.size(); ++index) {
    StepDefinition& step = job.steps[index];
    const bool runs = run.succeeded.contains(index);
    step.condition = runs ? "" : "false";
    step.pivot = step.pivot && runs && !(job.enclosure && job.enclosure->past_pivot);
    if (!step.flow) continue;
    step.flow = {};
    step.args = text::JsonText("{}");
    step.args_have_references = false;
  }
  return job;
}

/// A step with a body can only end as its body does; the other failures happen inside the body.
bool can_happen(const JobDefinition& job, const Paths& paths, const Path& path) {
  if (!path.forward) return false;
  if (path.back) {
    const StepDefinition& undone = job.steps[path.back->step];
    if (undone.type == flow_step_type || undone.compensation || !undone.condition.empty()) {
      return false;
    }
  }
  const StepDefinition& step = job.steps[path.forward->step];
  if (step.type != flow_step_type) return true;
  if (paths.end_of({.forward = path.forward}) != End::turns_back) return false;
  const Mishap mishap = path.forward->mishap;
  const bool is_saga = step.snapshot && step.snapshot->kind == StepKind::saga;
  return mishap == Mishap::refused || mishap == Mishap::cancelled || mishap == Mishap::deadline ||
         (mishap == Mishap::failed && is_saga);
}

/// Plays the failures of these steps. If the job failed in its run, no path can end in success.
void select_paths(RehearsalSetting& setting, const JobRun& run, StepSet steps, bool only_refusals) {
  const bool can_succeed = run.state.settled == SettledState::succeeded;
  setting.selects = [job = setting.job, steps = std::move(steps), only_refusals, can_succeed](
                        const Paths& paths, const Path& path) {
    if (!path.forward || !steps.contains(path.forward->step)) return false;
    if (only_refusals && (path.back || path.forward->mishap != Mishap::refused)) return false;
    return can_happen(*job, paths, path) && (can_succeed || paths.end_of(path) != End::succeeds);
  };
}

}  // namespace

ScriptedJobs::ScriptedJobs(RehearsalSetting setting) : setting_(std::move(setting)) {
  auto catalogue = std::make_shared<Catalogue>(*setting_.catalogue);
  catalogue->types.emplace(flow_step_type, flow_type());
  setting_.catalogue = std::move(catalogue);
}

RehearsalSetting ScriptedJobs::setting_for(const FlowRun& run, std::size_t place) const {
  const JobRun& own = run.jobs[place];
  RehearsalSetting setting = setting_;
  setting.job = std::make_shared<const JobDefinition>(without_control_flow(own));
  setting.outputs.clear();
  for (StepIndex index = 0; index < own.state.steps.size(); ++index) {
    setting.outputs.push_back(own.state.steps[index].output);
    if (own.node->job->steps[index].flow) setting.plain_steps_inside[index];
  }
  for (const JobRun& job : run.jobs) {
    const JobRun* below = &job;
    while (below->parent && *below->parent != place && !below->node->is_cleanup()) {
      below = &run.jobs[*below->parent];
    }
    if (!below->parent || below->node->is_cleanup()) continue;
    for (const StepIndex index : job.succeeded) {
      const StepDefinition& step = job.node->job->steps[index];
      const StepTypeSnapshot* type = snapshot(job.state, index);
      if (step.flow || type == nullptr || type->kind == StepKind::saga) continue;
      if (has_only_read(job.state, index)) continue;
      setting.plain_steps_inside[below->parent_step].insert(
          step_address(job.node->address, step.id));
    }
  }
  return setting;
}

void ScriptedJobs::add(const FlowRun& run, const std::string& name) {
  std::vector<StepSet> added(run.jobs.size());
  std::vector<StepSet> changed(run.jobs.size());  // those, and the steps around them
  for (std::size_t place = 0; place < run.jobs.size(); ++place) {
    const JobRun& job = run.jobs[place];
    for (const StepIndex step : job.succeeded) {
      const std::string& id = job.node->job->steps[step].id;
      if (!known_.insert(step_address(job.node->address, id)).second) continue;
      added[place].insert(step);
      changed[place].insert(step);
      for (const JobRun* inner = &job; inner->parent && !inner->node->is_cleanup();
           inner = &run.jobs[*inner->parent]) {
        changed[*inner->parent].insert(inner->parent_step);
      }
    }
  }
  for (std::size_t place = 0; place < run.jobs.size(); ++place) {
    if (changed[place].empty()) continue;
    const JobRun& job = run.jobs[place];
    const StepGraph graph(job.node->job->steps);
    StepSet later;
    for (const StepIndex step : job.succeeded) {
      const auto precedes = [&](StepIndex other) { return graph.precedes(other, step); };
      if (!added[place].contains(step) && std::ranges::any_of(changed[place], precedes)) {
        later.insert(step);
      }
    }
    const RehearsalSetting setting = setting_for(run, place);
    const auto append = [&](std::string prefix, const StepSet& steps, bool only_refusals) {
      if (steps.empty()) return;
      all_.push_back({std::move(prefix), setting, steps.size()});
      select_paths(all_.back().setting, job, steps, only_refusals);
    };
    const std::string prefix = step_address(job.node->address, "");
    append(prefix, added[place], false);
    append(std::string(name).append(",").append(prefix), later, true);
  }
}

}  // namespace stepd::rehearsal
