#pragma once

#include <memory>

#include "host/executors/workers/workers.hpp"
#include "host/features/workers/functions/function_registry.hpp"

namespace stepd::daemon {

/// Returns a receiver that passes everything on to `hub`, but a `hello` with new workflow
/// functions, queues or limits only after the registry has stored them. So every host has them as
/// soon as the worker is welcomed or listed. The registry and the host are borrowed.
[[nodiscard]] std::unique_ptr<workers::Receiver> with_hello_gate(
    std::unique_ptr<workers::Receiver> hub, workers::Grant grant, FunctionRegistry& registry,
    const runtime::Host& host);

}  // namespace stepd::daemon
