#pragma once

#include <ucontext.h>

#include <optional>

#include "model/id.hpp"

namespace stepd::plugin {

/// Once, before the other is called in a signal handler: nothing can be loaded there.
void prepare_to_look_at_stacks();

/// The build in this process whose code the calling thread runs, or which has called what it runs;
/// of several the one called last. None: it is no plugin's doing, or nobody can tell. Safe in a
/// signal handler, which passes on what it was told of the code that it interrupts.
[[nodiscard]] std::optional<engine::ModuleHash> build_on_stack(
    const ucontext_t* interrupted = nullptr) noexcept;

}  // namespace stepd::plugin
