#pragma once

#include <string_view>

#include "host/core/flow/flow_step.hpp"

/// Some racers count only when they settle (E13), so a delay can make their timely event lose to a
/// timer. The winner stands, and a notice reports the event.
namespace stepd::flow {

/// Adds a notice and returns true if a wait among the loser's first 1,000 jobs had an event when
/// the winning timer was `due`, and the loser had not got to act on it. Call it before the loser is
/// cancelled, which takes its events away. It throws what the reader throws.
[[nodiscard]] bool note_overtaken_event(const FlowCall& call, engine::JobId loser,
                                        std::string_view name, engine::TimePoint due);

}  // namespace stepd::flow
