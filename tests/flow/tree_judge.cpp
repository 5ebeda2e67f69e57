#include "tests/flow/tree_judge.hpp"

#include <algorithm>

#include "host/model/flow.hpp"
#include "tests/flow/ledger.hpp"

namespace stepd::flow_tests {

using namespace engine;

void TreeJudge::asked(JobId job, const Verb& verb) {
  if (verb.kind == Verb::Kind::resume || verb.kind == Verb::Kind::cancel) paused_.erase(job);
}

void TreeJudge::accepted(JobId job, const Verb& verb) {
  if (verb.kind == Verb::Kind::pause) paused_.insert(job);
  if (verb.kind == Verb::Kind::skip) skipped_.emplace(job, verb.step);
}

void TreeJudge::check_start(const CallRequest& call, const std::string& name) const {
  const bool executes = call.phase == Phase::execute;
  bool passes = true;  // no job between has a pivot (F8)
  std::string step = call.step;
  for (JobState job = state_of(call.id.job);;) {
    // A rollback from above ends a body's own pause.
    if (paused_.contains(job.id) && !is_below_rollback(job)) {
      throw Breach("B1: " + name + " starts during a pause");
    }
    if (executes && passes && turned_back_.contains(job.id)) {
      throw Breach("B1: " + name + " goes forward during a rollback");
    }
    if (executes && passes && skipped_.contains({job.id, step})) {
      throw Breach("B1: " + name + " starts after a skip");
    }
    const std::optional<ParentLink> parent = job.definition->parent;
    if (!parent) return;
    passes = passes && std::ranges::none_of(job.definition->steps, &StepDefinition::pivot);
    job = state_of(parent->job);
    step = job.definition->steps[parent->step].id;
  }
}

std::vector<JobState> TreeJudge::bodies_below(JobId job) const {
  constexpr std::size_t children_max = 1000;
  std::vector<JobState> bodies;
  for (const storage::ChildLine& child : reader_.children(job, std::nullopt, children_max)) {
    if (child.outcome) continue;
    bodies.push_back(state_of(child.job));
    for (JobState& below : bodies_below(child.job)) bodies.push_back(std::move(below));
  }
  return bodies;
}

std::pair<JobId, std::string> TreeJudge::path_to(JobId job, std::string step) const {
  const std::optional<ParentLink> link = state_of(job).definition->parent;
  if (!link) return {job, std::move(step)};
  const std::size_t digits = link->key.find_first_of("0123456789");
  const std::string index = digits == std::string::npos
                                ? ""
                                : "[" + std::to_string(std::stoul(link->key.substr(digits))) + "]";
  return path_to(link->job,
                 state_of(link->job).definition->steps[link->step].id + index + "." + step);
}

JobState TreeJudge::state_of(JobId job) const {
  return fold(reader_.find(job).value_or(LoadedJob{}));
}

bool TreeJudge::is_below_rollback(const JobState& job) const {
  const std::optional<ParentLink>& parent = job.definition->parent;
  return parent && (turned_back_.contains(parent->job) || is_below_rollback(state_of(parent->job)));
}

}  // namespace stepd::flow_tests
