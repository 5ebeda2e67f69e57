#include <catch2/catch.hpp>
#include <future>
#include <set>

#include "storage/postgres/server_check.hpp"
#include "tests/storage/postgres_host.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using Catch::Contains;
using stepd::support::postgres_server;

namespace {

/// The message of a start that is refused for good.
std::string refusal_at(const std::string& url, const PostgresOptions& options = without_fsync) {
  CHECK(failure_of([&] { postgres::require_usable(url, options); }) == StoreError::Kind::broken);
  try {
    const PostgresStore store(url, options);
  } catch (const StoreError& error) {
    CHECK(error.kind == StoreError::Kind::broken);
    return error.what();
  }
  return "not refused";
}

void run_at(const std::string& url, const std::string& sql) {
  postgres::Connection({.url = url}).query(sql);
}

}  // namespace

TEST_CASE("hosts that start at once create one store", "[postgres]") {
  const std::string url = new_schema_url();
  const auto start = [&url] { return JoinedHost(url).membership; };

  std::array starts{std::async(std::launch::async, start), std::async(std::launch::async, start),
                    std::async(std::launch::async, start), std::async(std::launch::async, start)};

  std::set<std::uint32_t> numbers;
  int alone = 0;
  for (auto& each : starts) {
    const Membership membership = each.get();
    numbers.insert(membership.number);
    alone += membership.alone ? 1 : 0;
  }
  CHECK(numbers == std::set<std::uint32_t>{0, 1, 2, 3});
  CHECK(alone == 1);
}

TEST_CASE("a refused login says what to check and never shows the password", "[postgres]") {
  const std::string guarded = postgres_server().url("postgres", "guarded");

  CHECK_THAT(refusal_at(guarded + "&password=hunter2"),
             Contains("password authentication failed") &&
                 Contains("Check the user and password") && !Contains("hunter2"));
  CHECK_THAT(refusal_at(guarded), Contains("no password supplied"));
  CHECK_THAT(refusal_at(postgres_server().url("postgres", "nobody")),
             Contains("role \"nobody\" does not exist"));
  CHECK_THAT(refusal_at(stores_url() + "&dbname=missing"), Contains("CREATE DATABASE"));
  CHECK_THAT(refusal_at(stores_url() + "&sslmode=perhaps"), Contains("Correct the store's URL"));
  for (const char* url : {"postgresql://me:hunter2%zz@db/x", "postgresql://me:a@hunter2@db/x",
                          "postgresql://me:hunter2/b@db/x", "postgresql://me:1/hunter2@db/x"}) {
    CHECK_THAT(message_of([url] { return postgres::describe(url); }),
               Contains("percent-encode") && !Contains("hunter2"));
  }
}

TEST_CASE("a server that is not up is worth waiting for", "[postgres]") {
  const stepd::support::TemporaryFolder no_server;
  const std::string down = no_server.path().string();
  const std::string standby =
      "&options=-cdefault_transaction_read_only%3Don&host=" + postgres_server().folder().string() +
      "," + down;

  for (const std::string& url : {stores_url() + "&host=" + down, stores_url() + standby}) {
    CHECK(failure_of([&] { PostgresStore{url}; }) == StoreError::Kind::away);
  }
}

TEST_CASE("a server that is old or read-only or may lose commits is refused", "[postgres]") {
  const std::string url = new_schema_url();

  CHECK_THAT(refusal_at(url, {}), Contains("fsync is off") && Contains("postgresql.conf"));
  CHECK_THAT(refusal_at(url + "%20-csynchronous_commit%3Doff"), Contains("ALTER ROLE"));
  CHECK_THAT(refusal_at(url + "%20-cdefault_transaction_read_only%3Don"),
             Contains("read-only") && Contains("Name the primary"));
  CHECK_THAT(postgres::server_problem({.version = 130'011}), Contains("version 13"));
  CHECK(postgres::server_problem({.version = 140'000}).empty());
}

TEST_CASE("a schema that stepd may not use or that holds other tables is refused", "[postgres]") {
  const std::string url = new_schema_url();
  const std::string admin = url + "&user=stepd";
  const std::string guest = url + "&user=guest";
  const auto schema = postgres::Connection({.url = url})
                          .query("SELECT current_schema()")
                          .front()
                          .get<std::string>(0);
  run_at(admin, "CREATE ROLE guest LOGIN");

  CHECK_THAT(refusal_at(guest), Contains("may use no schema") && Contains("CREATE ROLE stepd"));
  run_at(admin, "GRANT USAGE ON SCHEMA " + schema + " TO guest");
  CHECK_THAT(refusal_at(guest), Contains("may not create tables"));
  run_at(url, "CREATE TABLE orders ()");
  CHECK_THAT(refusal_at(url), Contains("not stepd's, such as orders"));
  run_at(url, "DROP TABLE orders");
  const PostgresStore store(url, without_fsync);
  CHECK_THAT(refusal_at(guest), Contains("Connect as its owner, plain"));
}

TEST_CASE("N10: a store of a newer stepd is refused", "[postgres]") {
  const std::string url = new_schema_url();
  PostgresStore opened_before(url, without_fsync);

  run_at(url, "UPDATE store SET schema_version = 1000");

  CHECK_THAT(refusal_at(url),
             Contains("schema version 1000") && Contains("Install the newer stepd"));
  CHECK_THAT(message_of([&] { return opened_before.join({}, {}); }),
             Contains("schema version 1000"));
}

TEST_CASE("N10: a store is migrated only when no older host runs", "[postgres]") {
  const std::string url = new_schema_url();
  PostgresStore older(url, without_fsync);
  const Epoch epoch = older.join({.name = "old", .lease = 1h}, {}).epoch;
  run_at(url, "ALTER TABLE brood DROP COLUMN marks");
  run_at(url, "ALTER TABLE child DROP COLUMN settled_at");
  run_at(url, "DROP INDEX job_flagged_body");
  run_at(url, "ALTER TABLE host DROP write_trouble, DROP gives_way, DROP listeners");
  run_at(url, "ALTER TABLE definition DROP skipped CASCADE, DROP retimed");
  run_at(url, "CREATE INDEX definition_troubled ON definition (kind)");
  run_at(url, "ALTER TABLE permit DROP round CASCADE, DROP passed_at, DROP attempts, DROP rank");
  run_at(url, "CREATE INDEX permit_overall ON permit (turn)");
  run_at(url, "CREATE INDEX permit_key ON permit (turn)");
  for (const std::string table : {"event", "message", "step_blob", "child", "definition"}) {
    run_at(url, "ALTER TABLE " + table + " DROP checksum");
  }
  run_at(url, "DROP TABLE backlog, job_log, job_log_link, piece, piece_owner, piece_link");
  run_at(url, "DROP TABLE instance_state");
  run_at(url, "DROP INDEX instance_job");
  run_at(url, "ALTER TABLE instance DROP awaits_resume");
  run_at(url, "ALTER TABLE job DROP has_log");
  run_at(url, "ALTER TABLE child DROP operation, DROP discarded");
  run_at(url, "ALTER TABLE brood DROP has_discarded, DROP requests_until");
  run_at(url, "ALTER TABLE message DROP generation");
  run_at(url, "DROP TABLE expired_id, retention, stated_retention");
  run_at(url, "ALTER TABLE store DROP restored_at, DROP timeline");
  run_at(url, "DROP FUNCTION current_timeline");
  run_at(url, "CREATE INDEX job_needs ON job (id)");
  run_at(url, "ALTER TABLE permit DROP place, DROP caller");
  run_at(url, "ALTER TABLE semaphore DROP failed_by, DROP vacant");
  run_at(url, "ALTER TABLE subscription DROP ordered");
  run_at(url, "ALTER TABLE store DROP installation, DROP client");
  run_at(url, "DROP INDEX event_addressed");
  run_at(url, "UPDATE store SET schema_version = 1");

  const std::string refusal =
      message_of([&] { return PostgresStore(url, without_fsync).lineage(); });
  run_at(url, "UPDATE host SET beat_at = 0");
  const PostgresStore newer(url, without_fsync);

  CHECK_THAT(refusal, Contains("host old still runs") && Contains("Stop all hosts"));
  CHECK_NOTHROW(run_at(url, "SELECT marks FROM brood"));
  CHECK_THAT(message_of([&] { return older.commit(epoch, {}, {}, {}); }), Contains("buried"));
}

TEST_CASE("H10: a restore is recorded after the newest job although the server's clock is behind",
          "[postgres]") {
  const std::string url = new_schema_url();
  const TimePoint future = std::chrono::sys_days(std::chrono::year(2100) / 1 / 1);
  NewJob newest = claimed_job(1);
  newest.id = stepd::engine::first_id_from(future);
  JoinedHost(url).submit({newest});

  JoinedHost host(url, {.is_moved = true, .needs_fsync = false});
  host.post(event_of_key("1", "key"));  // A host reads the time with its first write.

  CHECK(host.store.restored_at() == future);
}

TEST_CASE("D7: a copy of the database with unsettled jobs is refused until it is declared moved",
          "[postgres]") {
  const std::string original = postgres_server().url("original");
  Epoch token;
  {
    JoinedHost host(original);
    host.submit({claimed_job(1)});
    token = host.store.fencing_token();
  }
  run_at(postgres_server().url("postgres"), "CREATE DATABASE copied TEMPLATE original");
  const std::string copy = postgres_server().url("copied");

  CHECK_THAT(refusal_at(copy), Contains("unsettled jobs (1)") && Contains("stepd --moved"));
  CHECK(PostgresStore(copy, {.is_moved = true, .needs_fsync = false}).was_copy());

  JoinedHost host(copy);
  CHECK_FALSE(host.store.was_copy());
  CHECK(host.membership.alone);
  CHECK(host.epoch.value > token.value + 1'000'000'000);
  CHECK(host.claim() == JobNumbers{1});
  host.change(row(1, 2, settled(JobWord::succeeded)));
  run_at(copy, "UPDATE store SET mark = 'another'");
  CHECK(PostgresStore(copy, without_fsync).was_copy());
  CHECK_FALSE(PostgresStore(original, without_fsync).was_copy());

  run_at(copy,
         "INSERT INTO definition (tenant, kind, name, version, content, applied, at, paused, "
         "writes, due, missed, error) VALUES ('default', 4, 'bill', 1, '{}', true, 0, false, 1, "
         "1, 0, '')");
  run_at(copy, "UPDATE store SET mark = 'a third'");
  CHECK_THAT(refusal_at(copy), Contains("active schedules (1)") && Contains("stepd --moved"));
}
