#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "host/core/runtime/progress_board.hpp"
#include "host/features/jobs/explain/body_trouble.hpp"
#include "host/features/jobs/explain/flow_json.hpp"
#include "model/child.hpp"
#include "model/record.hpp"
#include "storage/store.hpp"

/// What is told of a job besides its own record.
namespace stepd::http {

/// As many jobs made from one are told.
inline constexpr std::size_t derived_max = 100;

struct JobKin {
  /// The job that undoes it; the last of them, where failed undos were gone on with.
  struct Undo {
    engine::JobId job{};
    std::optional<engine::JobWord> state{};  // nothing: it has been removed
  };
  std::vector<storage::DerivedLine> derived{};
  std::optional<Undo> undo{};
  std::vector<engine::ChildCounts> children{};  // of the steps that have some
  std::map<engine::StepIndex, LoopCount> loops{};
  std::string parent_step{};  // of a job that runs a body
  bool flagged = false;       // it needs attention for a reason that none of its steps shows
  std::optional<engine::TimePoint> imported_at{};
  std::optional<BodyTrouble> trouble{};
  text::JsonText values{};                    // Its functions have set these (H7).
  std::vector<storage::JobLine> submitted{};  // They have submitted these, the newest first (H8).
  const runtime::ProgressBoard* progress = nullptr;  // It is borrowed. `kin_of` leaves it null.
  std::map<engine::StepIndex, std::string> running_on{};  // These workers have the steps' calls.
};

/// The ids of the steps of parents that have been read, each for the tenant of its child. Keep it
/// across many children, because a parent's record grows with their number.
using ParentSteps = std::map<std::pair<engine::JobId, std::string>, std::vector<std::string>>;

[[nodiscard]] JobKin kin_of(storage::Reader& reader, const engine::LoadedJob& job,
                            const engine::JobState& state, ParentSteps* parents = nullptr);

}  // namespace stepd::http
