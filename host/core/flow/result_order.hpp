#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "host/core/flow/flow_step.hpp"

/// Bodies settle when the host gets to them. These functions read from their journals when they
/// would have ended without that delay (E13, E14). They throw what the reader throws.
namespace stepd::flow {

struct FunctionState;

/// The bodies of a race or a function that may have ended before they settle.
struct Contenders {
  std::function<bool(const storage::ChildLine&)> includes{};
  /// Returns the unsettled ones that may have ended by this time.
  std::function<std::vector<engine::JobId>(engine::TimePoint)> unsettled{};
};

struct OrderedResults {
  /// These numbers of children follow `seen` without a gap, and are sorted by when those ended.
  std::vector<std::uint32_t> numbers{};
  /// When the children after `seen` have settled, by number.
  std::vector<engine::TimePoint> times{};
  /// There are results, but an unsettled body may precede them. The step waits for this instead.
  std::optional<engine::Wait> hold{};
};

/// Returns the settled children that no recorded turn has had, by number and without outputs.
[[nodiscard]] std::vector<storage::ChildLine> untaken_results(const FlowCall& call,
                                                              const FunctionState& state);

/// The body has succeeded only because an operator has skipped all its steps without an output.
[[nodiscard]] bool was_skipped(storage::Reader& reader, engine::JobId body);

/// This tests the output of a wait for events, so that a call need not load the job of each result.
[[nodiscard]] bool may_be_event(const storage::ChildLine& child);

/// Returns when the last timer of this settled body of waits was due, unless an event ended it.
[[nodiscard]] std::optional<engine::TimePoint> end_by_timer(storage::Reader& reader,
                                                            engine::JobId body);

/// Returns the results after the first `seen`, as far as no other body can precede them.
[[nodiscard]] OrderedResults results_in_order(const FlowCall& call, std::uint32_t seen,
                                              const Contenders& contenders);

/// Returns the call's outcome as it counts under the timeout of the call's own job. Once that has
/// passed, a step of waits goes on only while they may have ended in time.
[[nodiscard]] engine::Outcome within_timeout(const FlowCall& call, engine::Outcome outcome);

/// Returns the outcome with which a step makes its job time out.
[[nodiscard]] engine::Outcome missed_timeout();

/// The function's operation has ended after the timeout of the call's own job.
[[nodiscard]] bool is_late_result(const FlowCall& call, const storage::ChildLine& child);

/// Decides without a function's plugin or worker whether it gets a turn after its job's timeout.
[[nodiscard]] engine::Outcome check_overtime(const FlowCall& call);

}  // namespace stepd::flow
