#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/flow/flow_step.hpp"

/// A new operation waits in its function's checkpoint until the earlier discarded operations of its
/// type are over, so that no undo comes after the next try (H9). So does a wait that replaces an
/// open one, which its turn adds to the held ones (I20). Any thread.
namespace stepd::flow {

struct FunctionState;

struct HeldOperations {
  /// A discarded operation that is not over. Its type is read from the store only once.
  struct Discarded {
    std::uint32_t number = 0;
    std::string type{};
  };
  std::vector<Discarded> discarded{};
  /// These operations are open and in the history, but have no child job yet. The oldest is first.
  std::vector<engine::Spawn> spawns{};

  /// Throws UnreadableRecord.
  [[nodiscard]] static HeldOperations from(std::string_view bytes);
  /// Returns no bytes if there is nothing to remember.
  [[nodiscard]] std::string stored() const;
};

/// Keeps those of the turn's new `spawns` that must wait in `state`. Returns the others, after the
/// held ones that may start now. Throws TurnRefused, and what the reader throws.
[[nodiscard]] std::vector<engine::Spawn> hold_or_release(const FlowCall& call, FunctionState& state,
                                                         std::vector<engine::Spawn> spawns);

}  // namespace stepd::flow
