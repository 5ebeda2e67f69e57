#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "host/core/rules/job_state.hpp"
#include "storage/store.hpp"

/// What `flow.commit()` has put beyond the reach of a rollback (H15). Any thread. The functions
/// that take a reader throw what it throws, and UnreadableRecord.
namespace stepd::flow {

/// A function has committed the first `count` results that it had in this job. They are those of
/// the children that settled first, unless results were handed over in another order (E13).
struct CommittedResults {
  std::uint32_t count = 0;
  /// For the children with these numbers, the opposite holds of what `count` says.
  std::set<std::uint32_t> exceptions{};

  /// The stored form is a JSON list of the count and the exceptions. It is empty without a commit.
  [[nodiscard]] static CommittedResults from(std::string_view stored);
  [[nodiscard]] std::string stored() const;

  /// An operation that the function has discarded is undone, even after a commit.
  [[nodiscard]] bool covers(const storage::ChildLine& child) const {
    if (child.number == 0 || child.discarded) return false;
    return (child.number <= count) != exceptions.contains(child.number);
  }
};

[[nodiscard]] CommittedResults committed_results(storage::Reader& reader, storage::StepOfJob step);

/// Returns whether the job is an operation that its function has committed.
[[nodiscard]] bool is_committed(storage::Reader& reader, const engine::JobState& body);

}  // namespace stepd::flow
