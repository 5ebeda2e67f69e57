#include "storage/postgres/burial.hpp"

#include <string>

#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {

/// A held job may have gone on since its head was written, so its due time says nothing. Messages
/// are sent without the lock: one may have been left behind by an earlier burial.
void clear_up_after(WriteTransaction& transaction, const std::vector<Epoch>& ended) {
  Connection& connection = transaction.connection();
  connection.send("DELETE FROM host_message WHERE recipient NOT IN (SELECT epoch FROM host)");
  const Rows groups = connection.query(std::string(R"sql(
WITH freed AS (
  UPDATE job SET holder = NULL, wait = 0, due = least(due, (SELECT )sql") +
                                           database_now + R"sql())
  WHERE holder = ANY ($1) RETURNING tenant, priority, target, due)
SELECT tenant, priority, target, min(due) FROM freed GROUP BY tenant, priority, target)sql",
                                       ended);
  for (const Row& row : groups) {
    ClaimGroup group;
    const int due = row.read(0, group.tenant, group.priority, group.target);
    transaction.news().note_due(std::move(group), row.get<TimePoint>(due));
  }
}

StoreError buried_error(Epoch epoch) {
  return {StoreError::Kind::fenced,
          "this host (epoch " + std::to_string(epoch.value) +
              ") was buried, and other hosts take over its jobs. Start stepd again"};
}

}  // namespace stepd::storage::postgres
