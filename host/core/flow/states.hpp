#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "host/core/flow/checkpoint.hpp"

/// What each kind of step remembers between its calls. In every state, `seen` counts the settled
/// children that the step has taken. A function's state is in functions/function_record.hpp.
namespace stepd::flow {

/// What all iterations of a step have in common.
struct IterationContext {
  bool shares_values = false;                     // The memo with the shared values is stored (B5).
  std::optional<engine::TimePoint> first_call{};  // It is kept only if `now` may need it (G5).
};

/// A `for_each` (F4). An offset is the position of an item in the text of the list.
struct ItemLoopState {
  std::uint32_t started = 0;
  std::uint64_t next_offset = 1;
  std::uint32_t seen = 0;
  std::map<std::uint32_t, std::uint64_t> open{};  // It maps unfinished iterations to offsets.
  IterationContext context{};

  static constexpr engine::Phase phase = engine::Phase::execute;
  [[nodiscard]] static ItemLoopState from(Checkpoint checkpoint);
  [[nodiscard]] Checkpoint stored() const;
};

/// An `until`, or a body that runs once (F5).
struct RepetitionState {
  std::uint32_t index = 0;  // No later iteration has a child.
  text::JsonText previous{};
  IterationContext context{};

  static constexpr engine::Phase phase = engine::Phase::execute;
  [[nodiscard]] static RepetitionState from(Checkpoint checkpoint);
  [[nodiscard]] Checkpoint stored() const;
};

/// A `race` (G3).
struct RaceState {
  std::uint32_t started = 0;
  std::uint32_t seen = 0;
  std::set<std::uint32_t> open{};  // These bodies have not settled, or are being undone.
  text::JsonText output{};         // It is empty until there is a winner.
  IterationContext context{};

  static constexpr engine::Phase phase = engine::Phase::execute;
  [[nodiscard]] static RaceState from(Checkpoint checkpoint);
  [[nodiscard]] Checkpoint stored() const;
};

/// An undo that an operator has started is `foreign`: it is no child of the step, and so does not
/// wake it. These numbers are stored.
enum class OpenUndo : std::uint8_t { own = 0, foreign = 1 };

/// The compensation of a loop, race or function, which begins with the last iteration (F7).
struct RollbackState {
  engine::JobId job{};  // The rerun of an undo inherits the state of another job, and ignores it.
  std::uint32_t remaining = 0;  // The iterations below it are still to be undone.
  std::uint32_t unvisited = 0;  // While any is open, those below it have not been looked at.
  std::uint32_t seen = 0;
  std::map<std::uint32_t, OpenUndo> open{};
  std::uint32_t left_below = 0;  // No iteration from here on has left an effect.
  /// An open operation of a function may depend on so many of the first results, whose undos
  /// therefore wait for its own (H4). Without an entry, it may depend on all before it.
  std::map<std::uint32_t, std::uint32_t> depends_on{};

  static constexpr engine::Phase phase = engine::Phase::compensate;
  [[nodiscard]] static RollbackState from(const Checkpoint& checkpoint);
  [[nodiscard]] Checkpoint stored() const;
};

/// How far a step has executed, for readers that handle loops, races and functions alike.
struct Progress {
  std::uint32_t index = 0;  // No later iteration or operation has a child.
  std::uint32_t seen = 0;
  std::set<std::uint32_t> open{};  // A repetition lists none.

  static constexpr engine::Phase phase = engine::Phase::execute;
  [[nodiscard]] static Progress from(const Checkpoint& checkpoint);
};

}  // namespace stepd::flow
