#include <catch2/catch.hpp>

#include "storage/postgres/transaction.hpp"
#include "tests/storage/postgres_host.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

NewJob job_for_target(std::int64_t number, std::uint64_t target, TimePoint due = noon) {
  NewJob made = job(number, queued(due));
  made.head.target = target;
  return made;
}

/// The pages of the table `job` and its indexes that one claim of 50 jobs reads to choose them.
std::int64_t pages_of_claim(postgres::DueJobs& due, PostgresSchema& schema) {
  constexpr const char* pages = R"sql(
SELECT sum(pg_stat_get_xact_blocks_fetched(oid))::bigint FROM pg_class WHERE oid = 'job'::regclass
  OR oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = 'job'::regclass))sql";
  postgres::Connection& connection = schema.connection();
  const stepd::engine::ClaimJobs ask{.limit = 50};
  REQUIRE(due.prepare(connection, noon, ask));
  postgres::begin_transaction(connection);
  const std::int64_t before = schema.number(pages);
  auto choice = due.choose(connection, ask);
  const std::int64_t read = schema.number(pages) - before;
  REQUIRE(choice.jobs.size() == 50);
  connection.send("UPDATE job SET holder = 1 WHERE id = ANY ($1)", choice.jobs);
  connection.query("COMMIT");
  due.keep(std::move(choice));
  return read;
}

}  // namespace

TEST_CASE("N8: a claim leaves jobs for foreign targets and clears the target of the others",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost host(schema.url());
  host.submit(
      {job_for_target(1, 5), job_for_target(2, 6), job(3), job_for_target(4, 5, noon + 1s)});

  const Claim claim = host.store.claim(host.epoch, noon, {.limit = 9, .foreign_targets = {5}});

  REQUIRE(numbers_of(claim.jobs) == JobNumbers{2, 3});
  CHECK(claim.jobs[0].head.target == 0);
  CHECK_FALSE(claim.next_due);
  const Claim orphans = host.store.claim(host.epoch, noon, 9);
  CHECK(numbers_of(orphans.jobs) == JobNumbers{1});
  CHECK(orphans.next_due == noon + 1s);
}

TEST_CASE("a claim that can get no job sends nothing", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost host(schema.url());
  host.submit({job(1), job(2), claimed_job(3)});
  REQUIRE(host.claim(1) == JobNumbers{1});
  host.change(released(row(3, 2, waiting(noon + 1h))));
  host.submit({job_for_target(4, 5)});
  const std::uint64_t before = host.store.round_trips();

  const Claim claim = host.store.claim(
      host.epoch, noon,
      {.limit = 9, .held = {{"default", 1}}, .held_max = 1, .foreign_targets = {5}});
  static_cast<void>(host.store.news(host.epoch, {.rows = true}));

  CHECK(claim.jobs.empty());
  CHECK(claim.next_due == noon + 1h);
  CHECK(host.store.round_trips() == before);
  REQUIRE(host.claim() == JobNumbers{2, 4});
  const std::uint64_t drained = host.store.round_trips();
  CHECK(host.claim().empty());
  CHECK(host.store.round_trips() == drained);
}

TEST_CASE("Q8: a claim takes an earlier job that it learns of only under the lock", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost host(schema.url());
  JoinedHost other(schema.url());
  host.submit({job(1), job(2)});
  REQUIRE(host.claim(1) == JobNumbers{1});

  other.submit({job(3, queued(noon - 1h))});

  CHECK(host.claim(1) == JobNumbers{3});
}

TEST_CASE("Q8: a claim among many tenants takes a few round trips", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost host(schema.url());
  std::vector<NewJob> jobs;
  for (std::int64_t number = 1; number <= 600; ++number) {
    jobs.push_back(job(number, queued(noon - number * 1ms)));
    jobs.back().tenant = "t" + std::to_string(number % 300);
  }
  host.submit(jobs);
  const std::uint64_t before = host.store.round_trips();

  const Claim claim = host.store.claim(host.epoch, noon, 200);

  std::set<std::string> tenants;
  for (const LoadedJob& each : claim.jobs) tenants.insert(each.tenant);
  CHECK(tenants.size() == 200);
  CHECK(host.store.round_trips() - before <= 7);
}

TEST_CASE("a claim reads few pages of a long queue and beside a long transaction", "[postgres]") {
  PostgresSchema schema;
  const bool has_stale_statistics = GENERATE(false, true);
  if (has_stale_statistics) schema.connection().query("VACUUM ANALYZE job");
  schema.connection().query(R"sql(
INSERT INTO job (id, tenant, name, key, word, shown, due, wait, attention, priority, target)
SELECT n, 'default', '', '', 1, 1, $1, 0, false, 0, 0 FROM generate_series(1, 20000) n)sql",
                            noon);
  postgres::Connection dump({.url = schema.url()});
  dump.send("BEGIN ISOLATION LEVEL REPEATABLE READ");
  dump.query("SELECT FROM store");
  postgres::DueJobs due;

  std::int64_t most = 0;
  for (int claim = 0; claim < 120; ++claim) most = std::max(most, pages_of_claim(due, schema));

  CHECK(most > 0);
  CHECK(most < 20);
  postgres::DueJobs from_the_start;
  postgres::LogNews news;
  news.note_due({"default"}, noon);
  static_cast<void>(from_the_start.prepare(schema.connection(), noon, {}));
  from_the_start.note(news);
  CHECK(pages_of_claim(from_the_start, schema) > 100);
}
