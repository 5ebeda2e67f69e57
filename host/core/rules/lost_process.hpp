#pragma once

#include "host/core/rules/rules.hpp"

namespace stepd::engine {

/// A request of a plugin or worker can outlive its process or its timeout, so the step's undo is
/// shown as made in doubt. If the host has killed a plugin's call, which was probably blocked in a
/// request, the undo also waits (C8). `entry` is the step as the call leaves it.
void note_lost_process(StepMoved& entry, const JobState& job, const Outcome& outcome,
                       const Rulebook& rules);

}  // namespace stepd::engine
