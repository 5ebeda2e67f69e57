#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "host/features/responses.hpp"
#include "model/flow.hpp"
#include "storage/store.hpp"

/// Control flow as the fields of a response. A field is absent where it does not apply.
namespace stepd::http {

/// Returns the steps of a body, each as JSON.
using BodySteps = std::function<std::vector<api::Json>(const engine::JobDefinition&)>;
/// It returns only the ids, types and control flow, as a job shows them.
[[nodiscard]] std::vector<api::Json> outline_of(const engine::JobDefinition& body);

[[nodiscard]] std::optional<api::StepCondition> condition_field(
    const engine::StepDefinition& step, const std::optional<engine::Choice>& choice = {});
[[nodiscard]] std::optional<api::FlowCompensation> compensate_field(
    const engine::StepDefinition& step, const BodySteps& steps_of);
[[nodiscard]] std::optional<std::vector<api::StepFlowItem>> flow_field(
    const engine::StepDefinition& step, const BodySteps& steps_of);

struct LoopCount {
  std::optional<std::uint32_t> total{};  // of a `for_each`
  std::uint32_t started = 0;
  std::uint32_t finished = 0;

  [[nodiscard]] api::StepIterations field() const { return {total, started, finished}; }
};
/// A function's operations count as iterations. Absent if the step is no loop, has not begun, or
/// repeats a body that is no job.
[[nodiscard]] std::optional<LoopCount> loop_count(storage::Reader& reader,
                                                  const engine::JobState& job,
                                                  engine::StepIndex step,
                                                  std::span<const engine::ChildCounts> children);

/// `step` is the step of the parent whose body or handler the job runs.
[[nodiscard]] std::optional<api::JobBodyOf> body_of_field(const engine::JobDefinition& job,
                                                          std::string_view step);

}  // namespace stepd::http
