#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "host/flow/flow_step.hpp"

/// Some racers count only when they settle (E13), so a delay can make their timely event lose to a
/// timer. The winner stands, and the job's log reports the event.
namespace stepd::flow {

/// Returns a warning if a wait in the loser's tree had an event when the winning timer was `due`,
/// and the loser had not got to act on it. Call it before the loser is cancelled, which takes its
/// events away. It also warns if it cannot know, because the loser had not got to start a wait or
/// has more than 1,000 jobs to read. It throws what the reader throws.
[[nodiscard]] std::optional<std::string> overtaken_event_warning(storage::Reader& reader,
                                                                 engine::JobId loser,
                                                                 std::string_view name,
                                                                 engine::TimePoint due);

}  // namespace stepd::flow
