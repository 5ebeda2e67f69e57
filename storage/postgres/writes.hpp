#pragma once

#include <cstddef>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "storage/erasure.hpp"
#include "storage/postgres/sharing/batch_access.hpp"
#include "storage/postgres/write_transaction.hpp"

/// The writes of `Store`, which describes them, as the work of one transaction. They keep its
/// totals and news, and `job.holder`. Their last statements are left queued, and all but
/// `write_batch` discard a transaction that has changed nothing.
namespace stepd::storage::postgres {

[[nodiscard]] BatchResult write_batch(WriteTransaction& transaction, const BatchItems& items,
                                      const std::vector<bool>& early = {});
bool open_bundle(WriteTransaction& transaction, engine::EventNumber up_to);
struct ExpiryCandidates {
  std::vector<JobId> jobs{};
  std::vector<engine::EventNumber> messages{};  // whose bodies may go
  bool has_pieces = false;                      // Some pieces of large values may go.
};
/// The search may have to pass many jobs and messages that are still needed, so it runs in a
/// transaction of its own, without the store's lock.
[[nodiscard]] ExpiryCandidates find_expired(Connection& connection, Epoch epoch,
                                            const Expiry& expiry, std::size_t limit);
/// It checks the candidates again.
std::size_t expire(WriteTransaction& transaction, const Expiry& expiry,
                   const ExpiryCandidates& candidates, std::size_t limit);
[[nodiscard]] ErasureProgress erase(WriteTransaction& transaction,
                                    std::span<const RecordId> records);
std::size_t offer(WriteTransaction& transaction, const std::set<std::string>& types, TimePoint now,
                  std::size_t limit);
void move_waits(WriteTransaction& transaction, TimePoint now, engine::Duration leap);

}  // namespace stepd::storage::postgres
