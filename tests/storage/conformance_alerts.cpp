#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"
#include "tests/storage/record_builders.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

STORE_TEST_CASE("X61: the earliest due time is that of an unclaimed job of any group") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const std::vector<JobId> held{id_of(1)};
  submit(store, epoch,
         {claimed_job(1, queued(noon - 9h)), job(2, waiting(std::nullopt)),
          job(3, {.word = JobWord::paused})});
  CHECK(backend.survey().earliest_due(held) == std::nullopt);

  submit(store, epoch, {job(4, queued(noon - 1h)), job(5, waiting(noon + 1h))});
  CHECK(backend.survey().earliest_due(held) == noon - 1h);

  NewJob other = job(6, queued(noon - 2h));
  other.tenant = "acme";
  other.head.priority = 50;
  submit(store, epoch, {other});
  CHECK(backend.survey().earliest_due(held) == noon - 2h);
}

STORE_TEST_CASE("K7: the latest ends of a tag are found among its newest hundred jobs") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  std::vector<NewJob> jobs;
  const auto add = [&jobs](const std::string& tag, const JobHead& head) {
    jobs.push_back(job(std::ssize(jobs) + 1, head));
    jobs.back().tags = {tag};
  };
  for (const JobWord word :
       {JobWord::failed, JobWord::succeeded, JobWord::compensated, JobWord::cancelled}) {
    add("schedule=a", settled(word));
  }
  add("schedule=b", settled(JobWord::failed));
  for (std::size_t count = 0; count < ends_examined_max; ++count) add("schedule=b", queued());
  submit(store, epoch, jobs);

  const auto ends = backend.survey().latest_ends(
      {{"default", "schedule=b"}, {"default", "schedule=a"}, {"acme", "schedule=a"}}, 2);

  REQUIRE(ends.size() == 3);
  CHECK(ends[0].empty());
  CHECK(ends[1] == std::vector<JobEnd>{{id_of(3), false}, {id_of(2), true}});
  CHECK(ends[2].empty());
}
