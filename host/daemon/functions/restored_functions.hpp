#pragma once

#include <optional>

#include "storage/job_logs.hpp"

namespace stepd::daemon {

/// Writes a warning to the log of each unsettled job that has a workflow function ahead of it
/// (H10). No host may run on the store. Returns the epoch, if it has had to acquire the store.
std::optional<storage::Epoch> warn_restored_functions(storage::Reader& reader,
                                                      storage::Store& store,
                                                      storage::JobLogWriter& logs);

}  // namespace stepd::daemon
