#pragma once

#include <span>

#include "storage/job_logs.hpp"
#include "storage/postgres/write_transaction.hpp"

namespace stepd::storage::postgres {

/// Appends the chunks as part of a transaction. Its last statements are left queued.
void write_logs(WriteTransaction& transaction, std::span<const LogChunk> chunks);

}  // namespace stepd::storage::postgres
