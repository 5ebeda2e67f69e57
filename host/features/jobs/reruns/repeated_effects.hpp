#pragma once

#include <string>

#include "base/http/problem.hpp"
#include "storage/store.hpp"

namespace stepd::http {

/// Writes `repeats` and `repeats_more`: the steps whose effects stand or may stand, and which a
/// rerun of this settled job runs again (R17). `from` is empty for a whole rerun. It reads a
/// bounded number of jobs, and writes nothing if the records cannot be read.
void write_repeated_effects(JsonWriter& json, storage::Reader& reader, const engine::LoadedJob& job,
                            const std::string& from);

}  // namespace stepd::http
