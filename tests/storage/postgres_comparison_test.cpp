#include <catch2/catch.hpp>
#include <cstdlib>

#include "tests/storage/backends.hpp"
#include "tests/storage/random_batches.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

/// Of several jobs that refer to one, each store may name another.
std::vector<ChangeResult> without_referrers(std::vector<ChangeResult> results) {
  for (ChangeResult& result : results) {
    if (auto* referred = std::get_if<Referred>(&result)) referred->by = {};
  }
  return results;
}

void require_same_result(const BatchResult& found, const BatchResult& expected) {
  REQUIRE(found.submits == expected.submits);
  REQUIRE(without_referrers(found.changes) == without_referrers(expected.changes));
  REQUIRE(found.postings == expected.postings);
  REQUIRE(found.mail == expected.mail);
  REQUIRE(found.woke == expected.woke);
  REQUIRE(found.admit_at == expected.admit_at);
}

void require_same_record(Reader& found, Reader& expected) {
  constexpr std::size_t all = 100'000;
  const std::vector<JobLine> jobs = expected.page({}, {}, all);
  REQUIRE(found.page({}, {}, all) == jobs);
  REQUIRE(found.counts() == expected.counts());
  for (const JobLine& job : jobs) {
    CAPTURE(numbers_of({job}));
    REQUIRE(found.find(job.id) == expected.find(job.id));
    REQUIRE(found.blobs(job.id, 0) == expected.blobs(job.id, 0));
    REQUIRE(found.children(job.id, {}, all) == expected.children(job.id, {}, all));
    REQUIRE(found.derived(job.id, all) == expected.derived(job.id, all));
  }
  REQUIRE(found.events({"default"}, {}, all) == expected.events({"default"}, {}, all));
  REQUIRE(found.messages({"default"}, {}, all) == expected.messages({"default"}, {}, all));
  REQUIRE(found.dead_letters({"default"}, {}, all) == expected.dead_letters({"default"}, {}, all));
  REQUIRE(found.instances({"default"}, {}, all) == expected.instances({"default"}, {}, all));
  const auto states = expected.instance_states({"default"}, {}, all);
  REQUIRE(found.instance_states({"default"}, {}, all) == states);
  REQUIRE(found.subscriptions() == expected.subscriptions());
  const auto queue = RandomBatches::queue();
  REQUIRE(found.semaphore({queue}) == expected.semaphore({queue}));
  REQUIRE(found.key_semaphores(queue, {}, all) == expected.key_semaphores(queue, {}, all));
}

/// What a host does besides its commits. The number of jobs that it has offered.
std::size_t do_upkeep(Store& store, Epoch epoch, TimePoint now, bool sets_clock_back) {
  const TimePoint old = now - 10s;
  while (store.expire(epoch, {old, old, old, old, old - 10s, old - 10s}, 1000) != 0) {
  }
  store.move_waits(epoch, now, sets_clock_back ? -5s : 5s);
  return store.offer(epoch, {"n0"}, now, 1000);
}

}  // namespace

TEST_CASE("random batches have the same effects on PostgreSQL as in memory", "[postgres]") {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): nothing changes the environment
  const char* asked = std::getenv("STEPD_COMPARISON_SEEDS");
  const std::uint64_t seeds = asked != nullptr ? std::strtoull(asked, nullptr, 10) : 2;
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    InMemory memory;
    InPostgres postgres;
    const Epoch in_memory = memory.store().acquire();
    const Epoch in_postgres = postgres.store().acquire();
    RandomBatches random(seed, memory.reader());

    for (int round = 1; round <= 60; ++round) {
      CAPTURE(seed, round);
      const auto [submits, changes, postings] = random.next();
      const BatchResult expected = memory.store().commit(in_memory, submits, changes, postings);
      require_same_result(postgres.store().commit(in_postgres, submits, changes, postings),
                          expected);
      if (round % 20 != 0) continue;
      REQUIRE(do_upkeep(postgres.store(), in_postgres, random.now(), round == 40) ==
              do_upkeep(memory.store(), in_memory, random.now(), round == 40));
      require_same_record(postgres.reader(), memory.reader());
      REQUIRE(postgres.survey().backlogs() == memory.survey().backlogs());
    }
  }
}
