#pragma once

#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <variant>

#include "host/core/flow/resume/work_effects.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/verb.hpp"
#include "storage/store.hpp"

namespace stepd::flow {

/// The text has the fact and the remedy.
struct RerunRefused : std::runtime_error {
  explicit RerunRefused(const std::string& text,
                        engine::Refused::Why kind = engine::Refused::Why::wrong_state)
      : std::runtime_error(text), why(kind) {}
  engine::Refused::Why why;
};

/// Decides what a rerun of the settled job keeps if it begins at an operation such as `order[7]`
/// (H12). The new job repeats the whole turn that has started that operation. Any thread. Throws
/// what the reader throws, and UnreadableRecord.
[[nodiscard]] std::variant<engine::KeptOperations, engine::Refused> plan_rerun(
    storage::Reader& reader, const engine::JobState& job, const std::string& from);

/// A resume looks into the bodies of a function's operations with these.
struct OperationPlanner {
  std::function<WorkEffects(const engine::JobState&)> effects{};
  std::function<engine::Origin(std::uint32_t, const engine::JobState&)> resume{};
};

/// Returns the history that a resume keeps, if any (J16). It also throws RerunRefused.
[[nodiscard]] std::optional<engine::KeptOperations> plan_resumed_function(
    storage::Reader& reader, const engine::JobState& job, engine::StepIndex step,
    const OperationPlanner& planner);

}  // namespace stepd::flow
