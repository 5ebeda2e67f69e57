#pragma once

#include <vector>

#include "host/features/erasure/record_graph.hpp"

namespace stepd::http {

/// What an erasure does with the records of a graph, into which it points (D15).
struct ErasurePlan {
  using Records = std::vector<const RecordNode*>;
  /// Each record precedes the one through which it was found, so that an interrupted erasure finds
  /// the rest again. Bodies come last, because they follow their parents (F7).
  Records erased{};
  Records unsettled{};  // These are the subject's, but unsettled work needs them.
  Records shared{};     // These may hold the subject's data beside that of others.
};

[[nodiscard]] ErasurePlan plan_erasure(const RecordGraph& graph);

}  // namespace stepd::http
