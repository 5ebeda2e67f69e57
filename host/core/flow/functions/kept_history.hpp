#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "model/definition.hpp"

/// A rerun from an operation has the beginning of its function's history in its definition, so it
/// does not depend on the old job's retention (H12). Any thread.
namespace stepd::flow {

struct KeptOperation {
  std::string operation{};  // See ChildLine.
  bool is_discarded = false;
  engine::JobId job{};  // This job has run the operation.
  /// If the operation was still open, it is started again with this encoded body.
  std::string restart{};
};

/// This is the content of `KeptOperations::history`.
struct KeptHistory {
  std::uint64_t started_at_ms = 0;
  std::string patches{};  // This and the next two are the turn's fields of these names.
  std::string memo{};
  std::string origins{};
  std::vector<KeptOperation> operations{};
  std::vector<std::string> results{};
  /// So many results are replayed. The first turn gets the others as new ones, so that the code
  /// after them may have changed.
  std::uint32_t replayed = 0;

  /// Throws UnreadableRecord.
  [[nodiscard]] static KeptHistory from(const engine::KeptOperations& kept);
  [[nodiscard]] std::string stored() const;
};

/// Returns null unless the job is a rerun from an operation of this step, or resumes it.
[[nodiscard]] const engine::KeptOperations* kept_operations(const engine::JobDefinition& job,
                                                            engine::StepIndex step);

}  // namespace stepd::flow
