#pragma once

#include <vector>

#include "storage/store.hpp"

namespace stepd::daemon {

/// Returns the stored definitions that state `defaults`, as they are without that field, which
/// release 1.3 would refuse. Jobs need no such change (see codec_definition.cpp). Throws
/// StoreError.
[[nodiscard]] std::vector<engine::StoredDefinition> stripped_definitions(storage::Reader& reader);

}  // namespace stepd::daemon
