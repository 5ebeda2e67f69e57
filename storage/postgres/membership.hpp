#pragma once

#include <vector>

#include "storage/hosts.hpp"
#include "storage/postgres/commit_log.hpp"

/// The beginning and the end of an epoch, within a write transaction.
namespace stepd::storage::postgres {

/// Records a host, with the number of the transaction's log row as its epoch and the lowest free
/// host number. The only host begins an era of this name.
[[nodiscard]] Membership add_host(CommitLog::Transaction& transaction, const HostIdentity& identity,
                                  engine::StoreName name);

/// For hosts whose rows the transaction has deleted: frees their jobs, makes those due, and drops
/// the messages to them (N3).
void clear_up_after(WriteTransaction& transaction, const std::vector<Epoch>& ended);

/// For a host that finds that its epoch has ended. Its kind is `fenced`.
[[nodiscard]] StoreError buried_error(Epoch epoch);

}  // namespace stepd::storage::postgres
