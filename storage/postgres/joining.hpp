#pragma once

#include "storage/hosts.hpp"
#include "storage/postgres/commit_log.hpp"

namespace stepd::storage::postgres {

/// Records a host, with the number of the transaction's log row as its epoch and the lowest free
/// host number. The only host begins an era of this name.
[[nodiscard]] Membership add_host(CommitLog::Transaction& transaction, const HostIdentity& identity,
                                  engine::StoreName name);

}  // namespace stepd::storage::postgres
