#include <sqlite3.h>

#include <catch2/catch.hpp>

#include "storage/sqlite/exchange_lines.hpp"
#include "storage/sqlite/job_lines.hpp"
#include "storage/sqlite/job_writer.hpp"
#include "storage/sqlite/letter_lines.hpp"
#include "storage/sqlite/schema.hpp"
#include "storage/sqlite/tenant_lines.hpp"
#include "tests/storage/backlog_builders.hpp"
#include "tests/storage/record_builders.hpp"

using namespace stepd::storage;

namespace {

// The first letter is dead, the second is given, and all others wait for the same instance.
constexpr const char* many_posts = R"sql(
WITH RECURSIVE each (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM each WHERE n < 5000)
INSERT INTO message (tenant, id, type, correlation, body, at, chain)
SELECT 'default', n, 'a.b', 'c', '{}', 1, 0 FROM each;
INSERT INTO event (tenant, id, key, data, at) SELECT tenant, id, 'k', body, at FROM message;
INSERT INTO letter (number, message, subscriber, starts, state, job)
SELECT number, number, 's', 0, number = 2, 1 FROM message;
UPDATE letter SET state = 3, reason = 1, died_at = 1, tenant = 'default' WHERE number = 1)sql";

}  // namespace

TEST_CASE("the next letter and the first page of a list are found without a look at all others") {
  sqlite::Database database(":memory:", sqlite::Database::Access::write);
  sqlite::migrate(database, sqlite::migrations());
  database.run(many_posts);
  sqlite::LetterLines letters(database);
  sqlite::EventLines events(database);
  sqlite::TenantLines tenants(database);
  constexpr int instructions_max = 1000;  // a statement that takes more is broken off
  sqlite3_progress_handler(
      database.handle(), instructions_max, [](void*) { return 1; }, nullptr);

  CHECK(letters.given({1}).at(0).event.id == "2");
  CHECK(letters.first({1}).value().event.id == "3");
  CHECK(letters.messages({.tenant = "default"}, {}, 5).at(0).id == "5000");
  CHECK(letters.messages({.tenant = "other"}, {}, 5).empty());
  CHECK(letters.dead({.tenant = "default"}, {}, 5).at(0).message.id == "1");
  CHECK(letters.dead({.tenant = "other"}, {}, 5).empty());
  CHECK(tenants.total().dead_letters == 1);
  CHECK(tenants.page("", 5).size() == 1);
  CHECK(events.page({.tenant = "default"}, {}, 5).size() == 5);
  CHECK(events.page({.tenant = "default", .key = "k"}, {}, 5).size() == 5);
}

TEST_CASE("F7 R2: neither expiry nor a search by tags reads the jobs that it leaves out") {
  sqlite::Database database(":memory:", sqlite::Database::Access::write);
  sqlite::migrate(database, sqlite::migrations());
  sqlite::JobWriter jobs(database);
  database.define("has_unfiled_rows", [](std::int64_t) { return false; });
  sqlite::JobLines lines(database);
  jobs.insert(testing::job(1, testing::queued()));
  for (std::int64_t number = 2; number < 1000; ++number) {
    NewJob body = testing::job(number, testing::settled(testing::JobWord::succeeded));
    body.parent = {testing::id_of(1), 0, std::to_string(number)};
    body.outermost = testing::id_of(1);
    body.tags = {"all=1", "number=" + std::to_string(number)};
    jobs.insert(body);
  }
  constexpr int instructions_max = 3000;
  int interruptions = 0;
  sqlite3_progress_handler(
      database.handle(), instructions_max, [](void* count) { return ++*static_cast<int*>(count); },
      &interruptions);

  CHECK(jobs.expire({TimePoint::max(), TimePoint::max()}, 100) == 0);
  const FoundJobs found = lines.search({.filter = {.tenant = "default"},
                                        .tags = {"all=1", "number=2"},
                                        .limit = 5,
                                        .examined_max = 5});
  CHECK(found.lines.size() == 1);
  CHECK(interruptions == 0);
}

TEST_CASE("R2: the first page of a state is found without sorting all of its jobs") {
  using testing::JobWord;
  const JobWord word = GENERATE(JobWord::succeeded, JobWord::failed, JobWord::parked);
  sqlite::Database database(":memory:", sqlite::Database::Access::write);
  sqlite::migrate(database, sqlite::migrations());
  sqlite::JobWriter jobs(database);
  database.define("has_unfiled_rows", [](std::int64_t) { return false; });
  sqlite::JobLines lines(database);
  for (std::int64_t number = 1; number <= 1000; ++number) {
    stepd::engine::JobHead head{.word = word};
    if (is_settled(word)) head = testing::settled(word);
    jobs.insert(testing::job(number, number % 2 == 0 ? head : testing::queued()));
  }
  constexpr int instructions_max = 3000;  // a statement that takes more is broken off
  sqlite3_progress_handler(
      database.handle(), instructions_max, [](void*) { return 1; }, nullptr);

  const auto page = lines.page({.words = {word}}, testing::id_of(1000), 5);
  REQUIRE(page.size() == 5);
  CHECK(page.front().id == testing::id_of(998));
  CHECK(page.back().id == testing::id_of(990));
}

TEST_CASE("Q8: a claim reads neither all tenants nor the jobs that have no due time") {
  sqlite::Database database(":memory:", sqlite::Database::Access::write);
  sqlite::migrate(database, sqlite::migrations());
  // Each of 1000 tenants has a job that is due, a later one, a blocked one and a parked one.
  database.run(R"sql(
    WITH RECURSIVE each (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM each WHERE n < 3999)
    INSERT INTO job (id, word, due, wait, needs, attention, tenant, name, accepted_at, first_row,
      definition)
    SELECT n + 1, iif(n < 3000, 3, 5), iif(n < 2000, n, NULL), 0, '', 0, 't' || (n % 1000), 'job',
      0, x'01', x'01' FROM each)sql");
  sqlite::JobWriter jobs(database);
  const TimePoint now{stepd::engine::Duration(999)};
  REQUIRE(jobs.due().choose(now, {.limit = 1}).size() == 1);  // fills the cache
  jobs.insert(testing::job(1, testing::queued(now)));
  int instructions = 0;
  const auto count = [](void* counted) {
    ++*static_cast<int*>(counted);
    return 0;
  };
  sqlite3_progress_handler(database.handle(), 1, count, &instructions);

  CHECK(jobs.due().choose(now, {.limit = 5}).size() == 5);
  CHECK(jobs.due().next_due() == now + stepd::engine::Duration(1));
  CHECK(instructions < 1000);
}

TEST_CASE("U3: neither claims nor offers nor attention counts read a whole migrated backlog") {
  sqlite::Database database(":memory:", sqlite::Database::Access::write);
  sqlite::migrate(database, sqlite::migrations().first(18));
  database.run(R"sql(
    WITH RECURSIVE each (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM each WHERE n < 5000)
    INSERT INTO job (id, word, wait, needs, attention, tenant, name, accepted_at, first_row,
      definition)
    SELECT n, 3, 0, 'a', 0, 'default', 'job', 0, x'01', x'01' FROM each;
    INSERT INTO also_needed VALUES (4999, 'b'), (5000, 'c'))sql");
  sqlite::migrate(database, sqlite::migrations());
  sqlite::JobWriter jobs(database);
  sqlite::TenantLines tenants(database);
  const auto claim = [&jobs](const std::string& type, std::size_t count) {
    const Backlogs::Choice choice = jobs.types().choose(testing::room_for({{type, count}}));
    for (const JobId id : choice.jobs) jobs.claimed().put(id, {.last_row = 1});
    jobs.types().keep(choice);
    return choice.jobs;
  };
  int instructions = 0;
  const auto count = [](void* counted) {
    ++*static_cast<int*>(counted);
    return 0;
  };
  sqlite3_progress_handler(database.handle(), 1, count, &instructions);

  CHECK(claim("b", 9) == std::vector<JobId>{{4999}});
  CHECK(jobs.offer("c", testing::noon, 9) == 1);
  CHECK(tenants.total().attention == 0);
  CHECK(instructions < 1000);

  REQUIRE(claim("a", 2000).size() == 2000);
  jobs.claimed().drop({1});
  jobs.types().note({1});
  instructions = 0;
  CHECK(claim("a", 2) == std::vector<JobId>{{1}, {2001}});
  CHECK(instructions < 1000);
}
