#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "host/core/flow/flow_step.hpp"

namespace stepd::flow {

/// The stored form of every state in this module. Only a state's `from` and `stored` give these
/// fields a meaning; all other code uses the states.
struct Checkpoint {
  std::uint32_t index = 0;
  std::uint64_t offset = 1;
  std::uint32_t seen = 0;
  std::map<std::uint32_t, std::uint64_t> open{};
  text::JsonText json{};
  std::uint32_t left_below = 0;
  std::uint64_t saved_by = 0;
  bool shares_values = false;
  std::optional<engine::TimePoint> first_call{};
  std::uint32_t flags = 0;
  std::string memo{};
  std::string held{};
  std::string committed{};
};

[[nodiscard]] std::string encoded_checkpoint(const Checkpoint& checkpoint);
/// Throws UnreadableRecord.
[[nodiscard]] Checkpoint decoded_checkpoint(std::string_view bytes);

/// Returns nothing if no call of the phase has suspended yet. Throws UnreadableRecord.
[[nodiscard]] std::optional<Checkpoint> load_checkpoint(const FlowCall& call, engine::Phase phase);

/// Does the same outside a call, where a damaged checkpoint counts as absent.
[[nodiscard]] std::optional<Checkpoint> stored_checkpoint(storage::Reader& reader,
                                                          storage::StepOfJob step,
                                                          engine::Phase phase);

template <class State>
[[nodiscard]] std::optional<State> load_state(const FlowCall& call) {
  auto checkpoint = load_checkpoint(call, State::phase);
  if (!checkpoint) return std::nullopt;
  return State::from(*std::move(checkpoint));
}

template <class State>
[[nodiscard]] std::optional<State> stored_state(storage::Reader& reader, storage::StepOfJob step) {
  auto checkpoint = stored_checkpoint(reader, step, State::phase);
  if (!checkpoint) return std::nullopt;
  return State::from(*std::move(checkpoint));
}

/// Returns the key of the body that a compensation counts as this iteration. A function's bodies
/// count in the order in which they settled (H4); the key is empty for an undo among them.
[[nodiscard]] std::string key_to_undo(storage::Reader& reader, storage::StepOfJob executed,
                                      const engine::Branch& branch, std::uint32_t index);

/// Suspends the step and saves the checkpoint.
[[nodiscard]] engine::Outcome suspend_flow(const FlowCall& call, const Checkpoint& checkpoint,
                                           engine::Wait wait,
                                           std::vector<engine::Spawn> spawns = {});

}  // namespace stepd::flow
