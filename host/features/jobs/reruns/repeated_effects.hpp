#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/store.hpp"

namespace stepd::http {

using RepeatedEffects = std::pair<std::optional<std::vector<std::string>>, std::optional<bool>>;

/// Returns `repeats` and `repeats_more`: the steps whose effects stand or may stand, and which a
/// rerun of this settled job runs again (R17). `from` is empty for a whole rerun. It reads a
/// bounded number of jobs, and returns neither if the records cannot be read.
[[nodiscard]] RepeatedEffects repeated_effects(storage::Reader& reader,
                                               const engine::LoadedJob& job,
                                               const std::string& from);

}  // namespace stepd::http
