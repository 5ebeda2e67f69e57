#include "storage/postgres/postgres_hosts.hpp"

#include "storage/postgres/commit_log.hpp"
#include "storage/postgres/membership.hpp"
#include "storage/postgres/transaction.hpp"

namespace stepd::storage {
namespace {

/// One statement, for one snapshot. Without hosts it has one row, whose epoch is NULL.
std::string select_hosts(const char* jobs_held) {
  return std::string(
             "SELECT last.*, epoch, name, place, version, configuration, lease, workers, "
             "number, started_at, beat_at, beat, schema_known, draining, "
             "host.settings_revision, catalogue_revision, calls_running, ") +
         jobs_held + " FROM (SELECT " + postgres::database_now +
         ", settings_revision FROM commit_log ORDER BY number DESC LIMIT 1) last "
         "LEFT JOIN host ON true ORDER BY epoch";
}

HostList host_list_of(const postgres::Rows& rows) {
  HostList list;
  for (const postgres::Row& row : rows) {
    HostLine host;
    HostIdentity& identity = host.identity;
    row.read(0, list.now, list.settings_revision, host.epoch, identity.name, identity.place,
             identity.version, identity.configuration, identity.lease, identity.workers,
             host.number, host.started_at, host.beat_at, host.beat, host.schema_known,
             host.draining, host.settings_revision, host.catalogue_revision, host.calls_running,
             host.jobs_held);
    if (host.epoch != Epoch{}) list.hosts.push_back(std::move(host));
  }
  return list;
}

}  // namespace

PostgresHosts::PostgresHosts(const std::string& url)
    : pool_({.url = url, .silence_max = std::chrono::seconds(5)}, 3),
      beat_connection_({.url = url, .silence_max = std::chrono::seconds(2)}) {}

HostList PostgresHosts::beat(Epoch epoch, std::uint64_t calls_running) {
  const std::scoped_lock lock(beat_mutex_);
  postgres::begin_transaction(beat_connection_);
  const postgres::Rows renewed = beat_connection_.send(
      std::string("UPDATE host SET beat = beat + 1, calls_running = $2, beat_at = ") +
          postgres::database_now + " WHERE epoch = $1",
      epoch, calls_running);
  const postgres::Rows hosts = beat_connection_.send(select_hosts("0"));
  postgres::commit_without_lock(beat_connection_);
  if (renewed.affected() == 0) throw postgres::buried_error(epoch);
  return host_list_of(hosts);
}

HostList PostgresHosts::list() {
  return host_list_of(postgres::run_without_lock(
      *pool_.borrow(), select_hosts("(SELECT count(*) FROM job WHERE holder = host.epoch)")));
}

bool PostgresHosts::bury(Epoch epoch, std::int64_t beat) {
  const auto connection = pool_.borrow();
  bool is_buried = false;
  postgres::CommitLog(*connection).write_as_nobody([&](postgres::WriteTransaction& transaction) {
    const postgres::Rows deleted =
        connection->query("DELETE FROM host WHERE epoch = $1 AND beat = $2", epoch, beat);
    is_buried = deleted.affected() != 0;
    if (!is_buried) return transaction.discard();
    postgres::clear_up_after(transaction, {epoch});
  });
  return is_buried;
}

bool PostgresHosts::set_draining(Epoch epoch, bool draining) {
  return postgres::run_without_lock(
             *pool_.borrow(), "UPDATE host SET draining = $2 WHERE epoch = $1", epoch, draining)
             .affected() != 0;
}

void PostgresHosts::announce(Epoch epoch, const std::string& catalogue) {
  postgres::run_without_lock(*pool_.borrow(), R"sql(
UPDATE host SET catalogue = $2, catalogue_revision = catalogue_revision + 1 WHERE epoch = $1)sql",
                             epoch, catalogue);
}

std::optional<std::string> PostgresHosts::catalogue(Epoch epoch) {
  const postgres::Rows found =
      pool_.borrow()->query("SELECT catalogue FROM host WHERE epoch = $1", epoch);
  return found.empty() ? std::nullopt : found.front().get<std::optional<std::string>>(0);
}

std::optional<Epoch> PostgresHosts::holder(JobId job) {
  const postgres::Rows found = pool_.borrow()->query("SELECT holder FROM job WHERE id = $1", job);
  return found.empty() ? std::nullopt : found.front().get<std::optional<Epoch>>(0);
}

void PostgresHosts::send(const std::vector<HostMessage>& messages) {
  if (messages.empty()) return;
  postgres::run_without_lock(*pool_.borrow(), R"sql(
INSERT INTO host_message (recipient, sender, body)
SELECT recipient, sender, body FROM unnest($1, $2, $3) WITH ORDINALITY m(recipient, sender, body, n)
WHERE recipient IN (SELECT epoch FROM host) ORDER BY n)sql",
                             messages | std::views::transform(&HostMessage::to),
                             messages | std::views::transform(&HostMessage::from),
                             messages | std::views::transform(&HostMessage::body));
}

std::vector<HostMessage> PostgresHosts::receive(Epoch epoch) {
  const postgres::Rows taken = postgres::run_without_lock(*pool_.borrow(), R"sql(
WITH taken AS (DELETE FROM host_message WHERE recipient = $1 RETURNING number, sender, body)
SELECT sender, body FROM taken ORDER BY number)sql",
                                                          epoch);
  std::vector<HostMessage> messages;
  messages.reserve(taken.size());
  for (const postgres::Row& row : taken) {
    messages.push_back({.from = row.get<Epoch>(0), .to = epoch, .body = row.get<std::string>(1)});
  }
  return messages;
}

}  // namespace stepd::storage
