#pragma once

#include <span>
#include <vector>

#include "storage/postgres/connection.hpp"

/// Takes jobs under the store's lock, and loads them after it is released (N17).
namespace stepd::storage::postgres {

/// Queues the update that makes the host the holder of the first of these jobs, and of those that
/// follow while their records stay within 2 MiB. Its rows are the ids that it has taken.
[[nodiscard]] Rows send_take(Connection& connection, Epoch epoch, std::span<const JobId> ids);

/// Loads jobs from one snapshot. A job whose rows the server cannot read comes with its head alone,
/// so that the engine parks it as unreadable (N18). No transaction may be open.
[[nodiscard]] std::vector<LoadedJob> load_each_readable(Connection& connection,
                                                        std::span<const JobId> ids);

}  // namespace stepd::storage::postgres
