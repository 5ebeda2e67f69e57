#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "storage/store.hpp"

namespace stepd::http {

struct StepIds;

/// A body that needs attention, as its outermost job reports it (B2).
struct BodyTrouble {
  engine::JobId job{};
  std::string path{};              // as the verbs take it: "reserve[3].hold"
  std::string step_type{};         // empty if the body as a whole is in trouble
  std::string_view park_reason{};  // a literal; empty if the step is not parked
  engine::Error error{};
};

/// The oldest such body in the job's tree. Absent if there is none, or if the job is a body itself.
[[nodiscard]] std::optional<BodyTrouble> body_trouble(storage::Reader& reader,
                                                      const engine::JobState& job);

/// An iteration of a job's step.
struct BodyPlace {
  engine::JobId job{};
  std::string step_id{};
  std::optional<std::uint32_t> index{};  // absent: the step is no loop
};

/// The iterations in which that body lies, the innermost first.
[[nodiscard]] std::vector<BodyPlace> places_of_trouble(storage::Reader& reader,
                                                       const engine::JobState& job);

/// Locates a step of a body for someone who looks at the outermost job.
struct StepInTree {
  std::string outer_step{};  // The body runs below this step of the outermost job.
  std::string path{};
};
/// `steps` are those of the job `outermost`. Throws UnreadableRecord.
[[nodiscard]] StepInTree locate_step(storage::Reader& reader, engine::JobId outermost,
                                     const StepIds& steps, const engine::JobState& body,
                                     engine::StepIndex step);

}  // namespace stepd::http
