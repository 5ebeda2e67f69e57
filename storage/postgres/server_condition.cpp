#include "storage/postgres/server_condition.hpp"

#include <chrono>

namespace stepd::storage::postgres {

ServerCondition server_condition(Connection& connection) {
  ServerCondition facts;
  const Rows oldest = connection.query(R"(
    SELECT pid, application_name, greatest(age(backend_xmin), age(backend_xid)) AS transactions
    FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND usesysid IS NOT NULL
      AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL)
    ORDER BY transactions DESC LIMIT 1)");
  for (const Row& row : oldest) {
    OldestSnapshot& snapshot = facts.oldest_snapshot.emplace();
    row.read(0, snapshot.process, snapshot.application, snapshot.transactions);
  }
  const auto asked_at = std::chrono::steady_clock::now();
  const Rows server = connection.query(R"(
    SELECT split_part(current_setting('server_version'), ' ', 1),
           to_regclass('commit_log') IS NOT NULL,
           (extract(epoch FROM clock_timestamp()) * 1000000)::bigint)");
  facts.round_trip =
      std::chrono::ceil<engine::Duration>(std::chrono::steady_clock::now() - asked_at);
  server.front().read(0, facts.version, facts.has_store, facts.now);
  // This fails under wraparound protection, like every write.
  connection.query("SELECT pg_current_xact_id() IS NULL");
  return facts;
}

}  // namespace stepd::storage::postgres
