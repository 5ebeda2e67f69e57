#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>

#include "base/http/problem.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/flow.hpp"
#include "storage/store.hpp"

/// Control flow as JSON. Each function adds members to an open object, and only those that apply.
namespace stepd::http {

/// Writes a body's steps as the elements of an open array.
using BodyStepsWriter = std::function<void(const engine::JobDefinition&)>;

/// `condition` and `flow` of a step that has not run.
void write_control_flow(JsonWriter& json, const engine::StepDefinition& step,
                        const BodyStepsWriter& write_steps);

struct LoopCount {
  std::optional<std::uint32_t> total{};  // of a `for_each`
  std::uint32_t started = 0;
  std::uint32_t finished = 0;
};
/// A function's operations count as iterations. Absent if the step is no loop, has not begun, or
/// repeats a body that is no job.
[[nodiscard]] std::optional<LoopCount> loop_count(storage::Reader& reader,
                                                  const engine::JobState& job,
                                                  engine::StepIndex step,
                                                  std::span<const engine::ChildCounts> children);

/// The same with the results of its conditions, and `iterations`.
void write_control_flow(JsonWriter& json, const engine::JobState& job, engine::StepIndex step,
                        const LoopCount* loop);

void write_iterations(JsonWriter& json, const LoopCount& loop);

/// `operation` and `discarded`, for a child that runs an operation of a workflow function.
void write_operation(JsonWriter& json, const storage::ChildLine& child);

/// `body_of`, for a job that runs a body or a handler of the parent's step `step`.
void write_body_of(JsonWriter& json, const engine::JobDefinition& job, std::string_view step);

}  // namespace stepd::http
