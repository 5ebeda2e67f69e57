#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "host/core/flow/flow_step.hpp"

namespace stepd::flow {

/// What the journal says about the calls of a function or race after its last checkpoint.
struct LastTurns {
  bool has_ended = false;
  bool has_thrown = false;
  bool is_rolled_back = false;     // A compensation has ended, and has returned the unseen events.
  std::set<std::uint32_t> open{};  // A function has failed without the results of these operations.
};
/// It throws what the reader throws.
[[nodiscard]] LastTurns last_turns(storage::Reader& reader, storage::StepOfJob step);
/// A failed turn saves no checkpoint, so this output records `LastTurns::open`.
[[nodiscard]] text::JsonText output_of_failed_turn(const std::set<std::uint32_t>& open);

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
  void add_untaken_operations(const FlowCall& call, storage::StepOfJob step);
  void add_children(storage::StepOfJob step, std::uint32_t after, bool only_discarded);

  storage::Reader& reader_;
  std::vector<engine::ReturnedEvent> events_;
};

/// Returns whether this settled child has an event to return if nobody gets its result.
[[nodiscard]] bool has_events(storage::Reader& reader, const storage::ChildLine& child);

/// Returns the names of a function's operations with such an event that it has neither read nor
/// returned.
[[nodiscard]] std::vector<std::string> open_operations_with_events(storage::Reader& reader,
                                                                   storage::StepOfJob step);

/// Returns nothing if the event has been removed.
[[nodiscard]] std::optional<storage::EventLine> stored_event(storage::Reader& reader,
                                                             const std::string& tenant,
                                                             engine::EventNumber number);

}  // namespace stepd::flow
