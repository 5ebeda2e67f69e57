#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/flow.hpp"

/// A job and the bodies inside it. Each has an address, which path names are made of: `pay` is a
/// step, `pay[else]` one of its branches and the job of that branch's body, `pay[else][catch]` the
/// job of its handler, and `pay[else]/invoice` a step of the body. `pay[catch2]` is a second
/// handler, `pay[compensate]` a compensation, and `decide[late]` the racer with that id.
namespace stepd::rehearsal {

/// `job` is empty for the outermost job.
[[nodiscard]] std::string step_address(std::string_view job, std::string_view step);
/// One side of a step's conditions; an absent `branch` is the side on which it is skipped. A step
/// without a condition has one side, with the step's own address.
[[nodiscard]] std::string side_address(std::string_view job, const engine::StepDefinition& step,
                                       std::optional<std::uint32_t> branch);
[[nodiscard]] std::string handler_address(std::string_view side, std::size_t clause);
/// Returns `side[label]`.
[[nodiscard]] std::string labelled(std::string_view side, std::string_view label);

struct JobNode {
  const engine::JobDefinition* job = nullptr;
  std::string address{};
  std::string workflow{};  // the address of the job whose `args` it sees
  // Where it is written; all null for the outermost job.
  const JobNode* parent = nullptr;
  const engine::StepDefinition* step = nullptr;
  const engine::Branch* branch = nullptr;
  const engine::Body* body = nullptr;

  [[nodiscard]] bool is_inline() const { return workflow != address; }
  [[nodiscard]] bool is_racer() const { return branch != nullptr && !branch->racers.empty(); }
  /// It runs a `compensate` or a `finally`, and so is never rolled back (G1, G2).
  [[nodiscard]] bool is_cleanup() const {
    return step != nullptr && (step->is_finally || step->compensation);
  }
};

class JobTree {
 public:
  /// The job must outlive it.
  explicit JobTree(const engine::JobDefinition& job);
  JobTree(const JobTree&) = delete;
  JobTree& operator=(const JobTree&) = delete;

  /// Parents come before their bodies.
  [[nodiscard]] const std::deque<JobNode>& nodes() const { return nodes_; }
  /// Null if the body is no job.
  [[nodiscard]] const JobNode* node_of(const JobNode& parent, const engine::Body& body) const;

 private:
  void add(const JobNode& parent, const engine::StepDefinition& step, const engine::Branch& branch,
           const std::string& side);

  std::deque<JobNode> nodes_;
};

/// Returns the branch's own body, then those of its handlers or its racers.
[[nodiscard]] std::vector<const engine::Body*> bodies_of(const engine::Branch& branch);

/// The number of steps, with those of all bodies.
[[nodiscard]] std::size_t steps_with_bodies(const engine::JobDefinition& job);

}  // namespace stepd::rehearsal
