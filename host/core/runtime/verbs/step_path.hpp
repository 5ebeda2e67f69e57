#pragma once

#include <string>
#include <variant>

#include "host/core/rules/job_state.hpp"
#include "model/verb.hpp"
#include "storage/store.hpp"

/// A path such as `reserve[3].hold` names a step inside the bodies of a job (B1). An iteration
/// stands for whichever of its jobs is under way: its body, its handler, or the undo of one of
/// them.
namespace stepd::runtime {

struct StepPlace {
  engine::JobId job{};
  std::string step{};
};

/// The step that `verb.step` names. A name that is no path is left for the job's rules to judge.
/// Any thread. Throws what the reader throws, and UnreadableRecord.
[[nodiscard]] std::variant<StepPlace, engine::Refused> find_step_by_path(
    storage::Reader& reader, const engine::JobState& job, const engine::Verb& verb);

}  // namespace stepd::runtime
