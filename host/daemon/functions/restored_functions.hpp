#pragma once

#include <functional>

#include "storage/job_logs.hpp"

namespace stepd::daemon {

/// Writes a warning to the log of each unsettled job that has a workflow function ahead of it
/// (H10). It calls `begin_epoch` before its first write, and only logs a failure of the store.
void warn_restored_functions(storage::Reader& reader, storage::JobLogWriter& logs,
                             const std::function<storage::Epoch(engine::StoreName)>& begin_epoch);

}  // namespace stepd::daemon
