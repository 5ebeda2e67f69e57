#include "host/testing/job_simulator/job_tree.hpp"

#include <algorithm>

namespace stepd::rehearsal {

using namespace engine;

std::string step_address(std::string_view job, std::string_view step) {
  return std::string(job).append(job.empty() ? "" : "/").append(step);
}

std::string side_address(std::string_view job, const StepDefinition& step,
                         std::optional<std::uint32_t> branch) {
  std::string address = step_address(job, step.id);
  if (step.condition.empty()) return address;
  if (!branch) return address + "[skipped]";
  if (*branch == 0) return address + "[if]";
  return address + "[else" + (*branch == 1 ? "" : std::to_string(*branch)) + "]";
}

std::string labelled(std::string_view side, std::string_view label) {
  return std::string(side).append("[").append(label).append("]");
}

std::string handler_address(std::string_view side, std::size_t clause) {
  return labelled(side, clause == 0 ? "catch" : "catch" + std::to_string(clause + 1));
}

std::vector<const Body*> bodies_of(const Branch& branch) {
  std::vector<const Body*> bodies{&branch.body};
  for (const Handler& handler : branch.handlers) bodies.push_back(&handler.body);
  for (const Body& racer : branch.racers) bodies.push_back(&racer);
  return bodies;
}

JobTree::JobTree(const JobDefinition& job) {
  nodes_.push_back({.job = &job});
  // NOLINTNEXTLINE(modernize-loop-convert): the list grows meanwhile
  for (std::size_t next = 0; next < nodes_.size(); ++next) {
    const JobNode& node = nodes_[next];
    for (const StepDefinition& step : node.job->steps) {
      for (std::uint32_t index = 0; step.flow && index < step.flow->branches.size(); ++index) {
        add(node, step, step.flow->branches[index], side_address(node.address, step, index));
      }
      if (!step.compensation) continue;
      add(node, step, step.compensation->branches.front(),
          labelled(step_address(node.address, step.id), "compensate"));
    }
  }
}

void JobTree::add(const JobNode& parent, const StepDefinition& step, const Branch& branch,
                  const std::string& side) {
  const auto add_body = [&](const Body& body, const std::string& address) {
    if (!body.job) return;
    nodes_.push_back({.job = body.job.get(),
                      .address = address,
                      .workflow = body.form == Body::Form::workflow ? address : parent.workflow,
                      .parent = &parent,
                      .step = &step,
                      .branch = &branch,
                      .body = &body});
  };
  add_body(branch.body, side);
  for (std::size_t clause = 0; clause < branch.handlers.size(); ++clause) {
    add_body(branch.handlers[clause].body, handler_address(side, clause));
  }
  for (const Body& racer : branch.racers) add_body(racer, labelled(side, racer.job->name));
}

const JobNode* JobTree::node_of(const JobNode& parent, const Body& body) const {
  const auto found = std::ranges::find_if(
      nodes_, [&](const JobNode& node) { return node.parent == &parent && node.body == &body; });
  return found == nodes_.end() ? nullptr : &*found;
}

std::size_t steps_with_bodies(const JobDefinition& job) {
  std::size_t count = job.steps.size();
  for (const StepDefinition& step : job.steps) {
    for (const JobDefinition* body : body_jobs(step)) count += steps_with_bodies(*body);
  }
  return count;
}

}  // namespace stepd::rehearsal
