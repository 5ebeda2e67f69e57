#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "model/definition.hpp"
#include "model/record.hpp"

/// What a job in memory knows of its bodies before the store has told it (B9).
namespace stepd::engine {

/// Counts the bodies of one step. Bodies that settle elsewhere are missed, so `counts.settled` is a
/// lower bound, which is exact once it has reached `counts.spawned`.
struct BodyTally {
  ChildCounts counts{};
  /// While the bodies run one at a time, this is what `Store::step_records` would read.
  StepRecords records{};
  std::optional<ChildLine> only_open{};  // This row joins `records` when its body settles.
  std::uint64_t call = 0;                // `records` has the checkpoint of this call.
  bool are_records_complete = false;     // The call after `call` may use them.
};

/// A body that this turn creates and claims.
struct ClaimedBody {
  std::size_t child = 0;                              // This is its index in `Draft::children`.
  std::shared_ptr<const JobDefinition> definition{};  // The body's state takes it over.
};

struct BodyTallies {
  std::vector<BodyTally> steps{};
  std::vector<ClaimedBody> claimed{};
  std::vector<ChildCounts> assumed{};  // This turn's journal row relies on these counts.

  [[nodiscard]] BodyTally* find(StepIndex step) {
    for (BodyTally& tally : steps) {
      if (tally.counts.step == step) return &tally;
    }
    return nullptr;
  }
};

class ActiveJob;

/// Call this before the entries that start these children are applied.
void tally_spawns(ActiveJob& parent, StepIndex step, std::size_t count);
/// Prepares `BodyTally::only_open`, if the new body is the step's only open one.
void expect_row(BodyTally& tally, const NewJob& body);
void tally_outcome(BodyTally& tally, JobId body, const ChildOutcome& outcome);
/// Notes in the change what the engine has decided ahead of the store.
void state_assumptions(ActiveJob& active, Change& change);
/// Returns null if the step's next call has to read its records from the store.
[[nodiscard]] std::shared_ptr<const StepRecords> tallied_records(ActiveJob& active, StepIndex step);

}  // namespace stepd::engine
