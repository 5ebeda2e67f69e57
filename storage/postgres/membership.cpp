#include "storage/postgres/membership.hpp"

#include <string>

#include "storage/postgres/retention_rows.hpp"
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
  listeners, settings_revision, started_at, beat_at, beat, calls_running, draining,
  catalogue_revision)
SELECT $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, now, now, 0, 0, false, 0
FROM (SELECT )sql") + database_now +
                      " AS now) clock",
                  membership.epoch, membership.number, identity.name, identity.place,
                  identity.version, identity.configuration, identity.lease, identity.workers,
                  schema_version(), identity.listeners, membership.settings_revision);
  connection.send("UPDATE store SET was_joined = true, lineage = coalesce(nullif(lineage, 0), $1)",
                  name);
  membership.retention = adopt_retention(connection, membership.epoch, identity.retention);
  if (membership.alone) begin_era(connection, {{transaction.totals().highest_id.value + 1}, name});
  return membership;
}

/// A held job may have gone on since its head was written, so its due time says nothing. Messages
/// are sent without the lock: one may have been left behind by an earlier burial.
void clear_up_after(WriteTransaction& transaction, const std::vector<Epoch>& ended) {
  Connection& connection = transaction.connection();
  connection.send("DELETE FROM host_message WHERE recipient NOT IN (SELECT epoch FROM host)");
  const Rows waiting = connection.send(
      "SELECT unnest(needs), tenant, priority, id FROM job WHERE holder = ANY ($1)", ended);
  const Rows groups = connection.query(std::string(R"sql(
WITH freed AS (
  UPDATE job SET holder = NULL, wait = 0, due = least(due, (SELECT )sql") +
                                           database_now + R"sql())
  WHERE holder = ANY ($1) RETURNING tenant, priority, target, due)
SELECT tenant, priority, target, min(due) FROM freed GROUP BY tenant, priority, target)sql",
                                       ended);
  for (const Row& row : waiting) {
    BacklogGroup group;
    const auto id = row.get<JobId>(row.read(0, group.type, group.tenant, group.priority));
    transaction.news().backlogs[group].add({id, id});
  }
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
