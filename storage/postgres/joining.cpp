#include "storage/postgres/joining.hpp"

#include <string>

#include "storage/postgres/schema.hpp"
#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

/// An era in which no job was accepted gives way to the next, and one goes with its last job.
void begin_era(Connection& connection, const engine::Era& era) {
  connection.send(
      "INSERT INTO era VALUES ($1, $2) ON CONFLICT (first_job) DO UPDATE SET name = excluded.name",
      era.first_job, era.name);
  connection.send(R"sql(
DELETE FROM era WHERE first_job < (
  SELECT max(first_job) FROM era
  WHERE first_job <= least($1, (SELECT min(id) FROM job),
                           (SELECT min(first_job) FROM bundle))))sql",
                  era.first_job);
}

}  // namespace

Membership add_host(CommitLog::Transaction& transaction, const HostIdentity& identity,
                    engine::StoreName name) {
  Connection& connection = transaction.connection();
  const Rows taken = connection.send("SELECT number FROM host ORDER BY number");
  static_cast<void>(find_store(connection));  // a newer stepd may have upgraded it meanwhile
  Membership membership{.epoch = {transaction.number()},
                        .alone = taken.empty(),
                        .settings_revision = transaction.totals().settings_revision};
  for (const Row& row : taken) {
    if (row.get<std::uint32_t>(0) == membership.number) ++membership.number;
  }
  if (membership.number == engine::JobIdSource::hosts_max) {
    throw StoreError(StoreError::Kind::broken,
                     "PostgreSQL at " + describe(connection.url()) + ": the store already has " +
                         std::to_string(taken.size()) +
                         " hosts, which is the limit. Stop one (see: stepctl host list)");
  }
  connection.send(std::string(R"sql(
INSERT INTO host (epoch, number, name, place, version, configuration, lease, workers, schema_known,
  settings_revision, started_at, beat_at, beat, calls_running, draining, catalogue_revision)
SELECT $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, now, now, 0, 0, false, 0 FROM (SELECT )sql") +
                      database_now + " AS now) clock",
                  membership.epoch, membership.number, identity.name, identity.place,
                  identity.version, identity.configuration, identity.lease, identity.workers,
                  schema_version, membership.settings_revision);
  connection.send("UPDATE store SET was_joined = true, lineage = coalesce(nullif(lineage, 0), $1)",
                  name);
  if (membership.alone) begin_era(connection, {{transaction.totals().highest_id.value + 1}, name});
  return membership;
}

}  // namespace stepd::storage::postgres
