#include <algorithm>
#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

using stepd::engine::Origin;
using Numbers = std::vector<std::int64_t>;

NewJob made_from(std::int64_t origin, Origin::Kind kind, NewJob made) {
  made.derivation = stepd::engine::Derivation{.origin = id_of(origin),
                                              .kind = kind,
                                              .request_id = std::to_string(made.id.value),
                                              .relies_on = {}};
  return made;
}

RerunLine rerun_line(std::int64_t origin, std::int64_t number, std::optional<JobWord> word) {
  return {id_of(origin), id_of(number), std::to_string(id_of(number).value), word};
}

}  // namespace

STORE_TEST_CASE("B3: lists and facts tell bodies from jobs and from other children") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch, {claimed_job(1)});
  Change starts = row(1, 2);
  for (const std::int64_t number : {2, 3}) {
    starts.children.emplace_back(job(number)).parent = {id_of(1), 0, std::to_string(number)};
  }
  starts.children.front().outermost = id_of(1);
  change(store, epoch, {starts});
  Reader& reader = backend.reader();

  CHECK(numbers_of(reader.page({.body = false}, {}, 9)) == Numbers{3, 1});
  CHECK(numbers_of(reader.page({.body = true}, {}, 9)) == Numbers{2});
  const JobSearch search{.filter = {.body = false}, .limit = 9, .examined_max = 9};
  CHECK(numbers_of(reader.search(search).lines) == Numbers{3, 1});
  for (const JobLine& line : reader.page({}, {}, 9)) CHECK(line.is_body == (line.id == id_of(2)));
  for (const JobFacts& facts : backend.survey().job_facts({.before = id_of(9)}, 9)) {
    CHECK(facts.is_body == (facts.id == id_of(2)));
  }
}

STORE_TEST_CASE("B3: only an undo that ended compensated is a successful undo") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const JobHead done = settled(JobWord::succeeded);
  const JobHead compensated = settled(JobWord::compensated);
  submit(store, epoch, {job(1, done), job(2, done), job(3, compensated)});
  submit(store, epoch,
         {made_from(1, Origin::Kind::undo, job(4, compensated)),
          made_from(2, Origin::Kind::undo, job(5, settled(JobWord::failed))),
          made_from(3, Origin::Kind::rerun, job(6, compensated))});
  Reader& reader = backend.reader();

  CHECK(numbers_of(reader.page({.successful_undo = true}, {}, 9)) == Numbers{4});
  CHECK(numbers_of(reader.page({.successful_undo = false}, {}, 9)) == Numbers{6, 5, 3, 2, 1});
  for (const JobFacts& facts : backend.survey().job_facts({.before = id_of(9)}, 9)) {
    CHECK(facts.is_successful_undo == (facts.id == id_of(4)));
  }
}

STORE_TEST_CASE("R2: a survey gives the direct reruns of jobs and keeps removed ones") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const JobHead done = settled(JobWord::succeeded);
  submit(store, epoch, {job(1, settled(JobWord::failed)), job(2, done)});
  submit(
      store, epoch,
      {made_from(1, Origin::Kind::rerun, job(3, settled(JobWord::failed))),
       made_from(1, Origin::Kind::rerun, job(4, done)), made_from(2, Origin::Kind::undo, job(5))});
  submit(store, epoch, {made_from(3, Origin::Kind::rerun, job(6))});
  REQUIRE(change(store, epoch, {removal(4)}).changes.at(0) == committed);

  std::vector<RerunLine> lines = backend.survey().reruns({id_of(1), id_of(2), id_of(9)});

  std::ranges::sort(lines, {}, &RerunLine::job);
  CHECK(lines == std::vector{rerun_line(1, 3, JobWord::failed), rerun_line(1, 4, std::nullopt)});
  CHECK(backend.survey().reruns({id_of(3)}) == std::vector{rerun_line(3, 6, JobWord::queued)});
}
