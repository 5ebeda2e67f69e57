#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "host/flow/flow_step.hpp"

namespace stepd::flow {

/// What the journal says about the calls of a function or race after its last checkpoint.
struct LastTurns {
  bool has_ended = false;
  /// If the function has thrown, this counts its new results at the first throw, up to two.
  std::optional<std::size_t> results_at_throw{};
};
/// `seen` is from that checkpoint. It throws what the reader throws.
[[nodiscard]] LastTurns last_turns(const FlowCall& call, std::uint32_t seen);

/// Collects the events that one call returns, because their waits have succeeded in bodies whose
/// results nobody gets (E12). It throws what the reader throws. One thread.
class UnseenEvents {
 public:
  explicit UnseenEvents(storage::Reader& reader) : reader_(reader) {}

  /// Adds the events in the tree of this settled body after which no step has acted.
  void add_body(engine::JobId body);
  /// Adds those of the results that a function or race, which is being compensated, never took.
  void add_untaken(const FlowCall& call);
  [[nodiscard]] bool empty() const { return events_.empty(); }
  [[nodiscard]] engine::Outcome returned_with(engine::Outcome outcome) const;

 private:
  void add_children(storage::StepOfJob step, std::uint32_t after, bool only_discarded);

  storage::Reader& reader_;
  std::vector<engine::ReturnedEvent> events_;
};

}  // namespace stepd::flow
