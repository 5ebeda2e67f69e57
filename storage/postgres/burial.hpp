#pragma once

#include <vector>

#include "storage/postgres/write_transaction.hpp"

namespace stepd::storage::postgres {

/// For hosts whose rows the transaction has deleted: frees their jobs, makes those due, and drops
/// the messages to them (N3).
void clear_up_after(WriteTransaction& transaction, const std::vector<Epoch>& ended);

/// For a host that finds that its epoch has ended. Its kind is `fenced`.
[[nodiscard]] StoreError buried_error(Epoch epoch);

}  // namespace stepd::storage::postgres
