#include "host/core/flow/states.hpp"

#include <ranges>
#include <utility>

#include "host/core/flow/functions/function_record.hpp"

namespace stepd::flow {
namespace {

IterationContext context_in(const Checkpoint& checkpoint) {
  return {.shares_values = checkpoint.shares_values, .first_call = checkpoint.first_call};
}

std::set<std::uint32_t> open_in(const Checkpoint& checkpoint) {
  std::set<std::uint32_t> open;
  for (const auto& entry : checkpoint.open) open.insert(open.end(), entry.first);
  return open;
}

}  // namespace

ItemLoopState ItemLoopState::from(Checkpoint checkpoint) {
  return {.started = checkpoint.index,
          .next_offset = checkpoint.offset,
          .seen = checkpoint.seen,
          .open = std::move(checkpoint.open),
          .context = context_in(checkpoint)};
}

Checkpoint ItemLoopState::stored() const {
  return {.index = started,
          .offset = next_offset,
          .seen = seen,
          .open = open,
          .shares_values = context.shares_values,
          .first_call = context.first_call};
}

RepetitionState RepetitionState::from(Checkpoint checkpoint) {
  return {.index = checkpoint.index,
          .previous = std::move(checkpoint.json),
          .context = context_in(checkpoint)};
}

Checkpoint RepetitionState::stored() const {
  return {.index = index,
          .json = previous,
          .shares_values = context.shares_values,
          .first_call = context.first_call};
}

RaceState RaceState::from(Checkpoint checkpoint) {
  return {.started = checkpoint.index,
          .seen = checkpoint.seen,
          .open = open_in(checkpoint),
          .output = std::move(checkpoint.json),
          .context = context_in(checkpoint)};
}

Checkpoint RaceState::stored() const {
  Checkpoint checkpoint{.index = started,
                        .seen = seen,
                        .json = output,
                        .shares_values = context.shares_values,
                        .first_call = context.first_call};
  for (const std::uint32_t racer : open) checkpoint.open[racer] = 0;
  return checkpoint;
}

RollbackState RollbackState::from(const Checkpoint& checkpoint) {
  RollbackState state{.job = {static_cast<std::int64_t>(checkpoint.saved_by)},
                      .remaining = checkpoint.index,
                      .unvisited = static_cast<std::uint32_t>(checkpoint.offset),
                      .seen = checkpoint.seen,
                      .left_below = checkpoint.left_below};
  for (const auto& [index, undo] : checkpoint.open) state.open[index] = static_cast<OpenUndo>(undo);
  const std::vector<std::uint32_t> counts = stored_numbers(checkpoint.json.view());
  state.depends_on.insert_range(std::views::zip(std::views::keys(state.open), counts));
  return state;
}

Checkpoint RollbackState::stored() const {
  Checkpoint checkpoint{.index = remaining,
                        .offset = unvisited,
                        .seen = seen,
                        .left_below = left_below,
                        .saved_by = static_cast<std::uint64_t>(job.value)};
  for (const auto& [index, undo] : open) checkpoint.open[index] = static_cast<std::uint64_t>(undo);
  if (!depends_on.empty()) {
    checkpoint.json = text::JsonText(json_of_numbers(std::views::values(depends_on)));
  }
  return checkpoint;
}

Progress Progress::from(const Checkpoint& checkpoint) {
  return {.index = checkpoint.index, .seen = checkpoint.seen, .open = open_in(checkpoint)};
}

}  // namespace stepd::flow
