#pragma once

#include "host/core/definition/document.hpp"

namespace stepd::engine {

/// Resolves a `runs_on` to null or a label, and refuses any other value (U13). A pattern stays
/// as it is, because the engine chooses its label (U23).
[[nodiscard]] Resolution resolve_runs_on(const text::JsonText& runs_on, const Document& document);

}  // namespace stepd::engine
