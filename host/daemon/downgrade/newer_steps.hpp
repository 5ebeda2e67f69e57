#pragma once

#include <string_view>

#include "host/model/definition.hpp"

namespace stepd::daemon {

/// Names a step type or an argument in the job or its bodies that the bundled plugins of the
/// previous release lack. The result is empty if the job has none.
[[nodiscard]] std::string_view newer_bundled_step(const engine::JobDefinition& job);

}  // namespace stepd::daemon
