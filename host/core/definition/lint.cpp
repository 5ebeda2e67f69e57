#include "host/core/definition/lint.hpp"

#include <optional>
#include <string>

#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"
#include "host/core/definition/step_snapshot.hpp"

namespace stepd::engine {
namespace {

class Linter {
 public:
  Linter(const JobDefinition& job, const StepGraph& graph)
      : job_(job), graph_(graph), pivot_(pivot_of(job.steps)) {}

  std::vector<text::Problem> warnings() && {
    if (pivot_ && job_.steps[*pivot_].condition.empty()) around_pivot();
    if (job_.deadline) before_deadline();
    return std::move(warnings_);
  }

 private:
  void around_pivot() {
    const std::string pivot = text::in_quotes(job_.steps[*pivot_].id);
    for (StepIndex index = 0; index < job_.steps.size(); ++index) {
      const auto& snapshot = job_.steps[index].snapshot;
      if (job_.steps[index].flow) continue;
      if (!snapshot || index == *pivot_) continue;
      const bool is_saga = snapshot->kind == StepKind::saga;
      const bool is_behind = graph_.precedes(*pivot_, index);
      if (is_saga && is_behind) {
        warn(index, "step", "saga_after_pivot",
             "is a saga step after the pivot " + pivot +
                 ": the job cannot roll back from there, so its compensation never runs");
      } else if (!is_saga && !is_behind && snapshot->retry.ends() &&
                 !only_reads(job_.steps[index], *snapshot, job_.steps[index].args)) {
        warn(index, "step", "left_before_pivot",
             "fails permanently after " + std::to_string(snapshot->retry.attempts_max) +
                 (snapshot->retry.attempts_max == 1 ? " attempt" : " attempts") +
                 ", before the pivot " + pivot +
                 ", and has no compensation: any effect it had remains");
      }
    }
  }

  /// Once the pivot has succeeded a deadline changes nothing (C4).
  void before_deadline() {
    const StepDefinition* first = nullptr;
    std::size_t more = 0;
    for (StepIndex index = 0; index < job_.steps.size(); ++index) {
      const StepDefinition& step = job_.steps[index];
      const bool is_before = transaction_of(job_) == index;  // the deadline begins after it (P10)
      if (is_before || !step.snapshot || step.snapshot->retry.ends()) continue;
      if (step.snapshot->is_function) continue;  // Its operations have policies of their own.
      if (pivot_ && graph_.precedes(*pivot_, index)) continue;
      more += first != nullptr ? 1 : 0;
      if (first == nullptr) first = &step;
    }
    if (first == nullptr) return;
    const text::Place root;
    const std::string others = more == 0 ? "" : " and " + std::to_string(more) + " more";
    add({"endless_retry", root.at("deadline").pointer(),
         "may pass while " + text::in_quotes(first->id) + others + (more == 0 ? " is" : " are") +
             " still being tried: retries are unlimited, so only the deadline fails the step, "
             "with its effect in doubt; set attempts_max to fail it earlier"});
  }

  void warn(StepIndex index, std::string_view member, std::string_view code, std::string message) {
    const text::Place root;
    const text::Place steps = root.at("steps");
    const text::Place step = steps.at(std::size_t{index});
    add({std::string(code), step.at(member).pointer(), std::move(message)});
  }
  void add(text::Problem warning) {
    if (warnings_.size() < text::problems_max) warnings_.push_back(std::move(warning));
  }

  const JobDefinition& job_;
  const StepGraph& graph_;
  const std::optional<StepIndex> pivot_;
  std::vector<text::Problem> warnings_;
};

}  // namespace

std::vector<text::Problem> lint(const JobDefinition& job, const StepGraph& graph) {
  return Linter(job, graph).warnings();
}

}  // namespace stepd::engine
