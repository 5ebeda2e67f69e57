#include <catch2/catch.hpp>

#include "storage/postgres/transaction.hpp"
#include "tests/storage/backlog_builders.hpp"
#include "tests/storage/postgres_host.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

TEST_CASE("U3: other hosts learn of a backlog and take its jobs again after a burial",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost host(schema.url());
  JoinedHost other(schema.url());
  REQUIRE(claim_backlogs(host.store, host.epoch, {{"b", 9}}).empty());

  other.submit({backlog_job(1, {"a", "b"}), backlog_job(2, {"b"})});
  REQUIRE(claim_backlogs(other.store, other.epoch, {{"a", 9}}) == JobNumbers{1});

  CHECK(host.news().has_due_jobs);
  CHECK(claim_backlogs(host.store, host.epoch, {{"b", 9}}) == JobNumbers{2});
  CHECK(host.hosts.holder(id_of(2)) == host.epoch);
  CHECK(host.store.fencing_token() > other.store.fencing_token());
  REQUIRE(host.hosts.bury(other.epoch, 0));
  CHECK(host.news().has_due_jobs);
  CHECK(claim_backlogs(host.store, host.epoch, {{"b", 9}}) == JobNumbers{1});
}

TEST_CASE("U3: a claim of many types takes few round trips and none without a backlog",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost host(schema.url());
  std::vector<stepd::engine::BacklogRoom> room;
  std::vector<NewJob> jobs{backlog_job(1000, {"other"})};
  for (std::int64_t number = 1; number <= 200; ++number) {
    room.push_back({"type" + std::to_string(number), 1});
    jobs.push_back(backlog_job(number, {room.back().type}));
  }
  host.submit(jobs);
  const std::uint64_t before = host.store.round_trips();

  CHECK(claim_backlogs(host.store, host.epoch, room).size() == 200);

  const std::uint64_t drained = host.store.round_trips();
  CHECK(drained - before <= 5);
  CHECK(claim_backlogs(host.store, host.epoch, room).empty());
  CHECK(host.store.round_trips() == drained);
}

TEST_CASE("U3 N17 N18: a claim from a backlog is cut short by large or refused jobs",
          "[postgres]") {
  const std::string url = new_schema_url();
  JoinedHost host(url);
  std::vector<NewJob> jobs{backlog_job(1, {"a"}), backlog_job(2, {"a"}), backlog_job(3, {"a"})};
  jobs[0].name = "refused";
  jobs[2].definition.assign(3'000'000, 'x');
  host.submit(jobs);
  postgres::Connection({.url = url})
      .query("ALTER TABLE job ADD CHECK (holder IS NULL OR name <> 'refused')");

  for (const JobNumbers& expected : {JobNumbers{}, JobNumbers{2}, JobNumbers{3}}) {
    const Claim claim = host.store.claim(host.epoch, noon, room_for({{"a", 9}}));
    CHECK(numbers_of(claim.jobs) == expected);
    CHECK(claim.is_cut_short == (expected != JobNumbers{3}));
  }
}

TEST_CASE("U3: a claim passes no dead entries when an old job returns to its backlog",
          "[postgres]") {
  constexpr const char* pages = R"sql(
SELECT sum(pg_stat_get_xact_blocks_fetched(oid))::bigint FROM pg_class
WHERE relnamespace = current_schema()::regnamespace)sql";
  PostgresSchema schema;
  postgres::Connection& connection = schema.connection();
  const bool has_stale_statistics = GENERATE(false, true);
  if (has_stale_statistics) connection.query("VACUUM ANALYZE job, backlog");
  connection.send(R"sql(
INSERT INTO job (id, tenant, name, key, word, shown, needs, wait, attention, priority, target)
SELECT n, 'default', '', '', 3, 3, '{a}', 0, false, 0, 0 FROM generate_series(1, 20000) n)sql");
  connection.query("INSERT INTO backlog SELECT 'a', tenant, priority, id FROM job");
  postgres::Connection dump({.url = schema.url()});
  dump.send("BEGIN ISOLATION LEVEL REPEATABLE READ");
  dump.query("SELECT FROM store");
  connection.query("DELETE FROM backlog WHERE job BETWEEN 2 AND 10000");
  const auto ask = room_for({{"a", 2}});
  postgres::BacklogJobs backlogs;
  REQUIRE(backlogs.prepare(connection, ask));
  postgres::begin_transaction(connection);
  const std::int64_t at_start = schema.number(pages);
  backlogs.keep(backlogs.choose(connection, ask));
  const std::int64_t after_first = schema.number(pages);
  postgres::LogNews news;
  news.backlogs[{"a", "default"}].add({{1}, {1}});

  backlogs.note(news);

  CHECK(backlogs.choose(connection, ask).jobs == std::vector<JobId>{{1}, {10002}});
  CHECK(schema.number(pages) - after_first < 40);
  CHECK(after_first - at_start > 100);
}

TEST_CASE("U3: the migration to PostgreSQL schema 5 puts waiting jobs into backlogs",
          "[postgres]") {
  const std::string url = new_schema_url();
  JoinedHost older(url);
  older.submit(
      {backlog_job(1, {"a", "b"}, "acme", 5), job(2), claimed_job(3, waiting_for_type("a"))});
  postgres::Connection connection({.url = url});
  connection.send("DROP TABLE backlog");
  connection.send("CREATE INDEX job_needs ON job (id) WHERE needs IS NOT NULL");
  connection.send("UPDATE host SET beat_at = 0");
  connection.query("ALTER TABLE child DROP operation, DROP discarded");
  connection.query("ALTER TABLE brood DROP has_discarded, DROP requests_until");
  connection.query("ALTER TABLE message DROP generation");
  connection.query("DROP TABLE expired_id, retention, stated_retention");
  connection.query("ALTER TABLE store DROP restored_at, DROP timeline");
  connection.query("DROP FUNCTION current_timeline");
  connection.query("ALTER TABLE job DROP has_log");
  connection.query("DROP TABLE job_log, job_log_link, piece, piece_owner, piece_link");
  connection.query("DROP TABLE instance_state");
  connection.query("DROP INDEX instance_job");
  connection.query("ALTER TABLE instance DROP awaits_resume");
  connection.query("ALTER TABLE permit DROP place, DROP caller");
  connection.query("ALTER TABLE semaphore DROP failed_by, DROP vacant");
  connection.query("ALTER TABLE subscription DROP ordered");
  connection.query("ALTER TABLE store DROP installation, DROP client");
  connection.query("ALTER TABLE host DROP listeners");
  connection.query("DROP INDEX event_addressed");
  connection.query("UPDATE store SET schema_version = 4");

  JoinedHost host(url);

  CHECK(claim_backlogs(host.store, host.epoch, {{"b", 9}}) == JobNumbers{1});
  host.change(row(1, 2, queued()));
  CHECK(PostgresReader(url).backlogs() == std::vector<BacklogLine>{{"a", 1, id_of(3), "default"}});
}
