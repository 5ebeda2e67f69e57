#include <array>
#include <catch2/catch.hpp>
#include <map>
#include <string>

#include "tests/storage/backends.hpp"
#include "tests/support/chance.hpp"
#include "tests/support/function_world.hpp"
#include "tests/support/seeds.hpp"

namespace stepd::testing {
namespace {

using Fault = FunctionWorld::Fault;

void disturb(FunctionWorld& world, tests::Chance& chance) {
  constexpr std::array faults{Fault::conflict, Fault::conflict,    Fault::conflict,
                              Fault::refusal,  Fault::dies_before, Fault::dies_after};
  constexpr std::array verbs{Verb::Kind::pause, Verb::Kind::resume, Verb::Kind::resume,
                             Verb::Kind::retry, Verb::Kind::retry,  Verb::Kind::cancel};
  if (chance.below(4) != 0) {
    world.commit(faults.at(chance.below(faults.size())), chance.below(3));
  } else if (const std::vector<JobId> jobs = world.unsettled(); !jobs.empty()) {
    const Verb::Kind verb = verbs.at(chance.below(verbs.size()));
    // The list has the newest job first, so the last one is no body.
    if (verb == Verb::Kind::cancel) return world.ask(jobs.back(), verb, chance.below(4) == 0);
    world.ask(jobs[chance.below(jobs.size())], verb);
  }
}

void play(FunctionWorld& world, tests::Chance chance) {
  for (std::uint64_t jobs = 1 + chance.below(3); jobs > 0; --jobs) {
    const int discards = chance.below(3) == 0 ? static_cast<int>(chance.below(3)) : -1;
    world.submit(discards, chance.coin());
  }
  for (int move = 0; move < 300; ++move) {
    const std::uint64_t choice = chance.below(40);
    if (choice < 14) {
      world.run_engine();
    } else if (choice < 25) {
      world.run_call(chance.below(8));
    } else if (choice < 33) {
      world.commit();
    } else if (choice < 38) {
      world.clock.pass(choice == 33 ? 7000ms : 2ms);
    } else {
      disturb(world, chance);
    }
  }
  world.finish();
}

template <class Backend>
std::map<std::string, int> play_stories(std::uint64_t count) {
  const tests::Seeds seeds = tests::Seeds{.count = count}.unless_overridden();
  std::map<std::string, int> seen;
  for (std::uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    INFO("seed " << seed);
    Backend backend;
    FunctionWorld world(backend.store(), backend.reader());
    REQUIRE_NOTHROW(play(world, tests::Chance(seed)));
    for (const auto& [situation, times] : world.seen) seen[situation] += times;
  }
  return seen;
}

TEST_CASE("H16: no story of chance lets an early turn use a result that is lost") {
  auto seen = play_stories<storage::testing::InMemory>(1000);

  if (!tests::uses_default_seeds()) return;
  for (const char* situation :
       {"early turn", "unrecorded turn runs", "unrecorded turn has answered",
        "read waits for the commit", "replay", "job succeeds"}) {
    INFO(situation);
    CHECK(seen[situation] >= 10);
  }
}

TEST_CASE("H17: a cancel at any moment runs the clean-up once unless it is forced") {
  std::map<std::string, int> seen;
  for (std::uint64_t seed = 0; seed < 300; ++seed) {
    INFO("seed " << seed);
    storage::testing::InMemory backend;
    FunctionWorld world(backend.store(), backend.reader());
    tests::Chance chance(seed);
    world.submit(chance.coin() ? static_cast<int>(chance.below(3)) : -1, chance.coin());
    const auto move = [&](std::uint64_t count) {
      for (; count != 0; --count) {
        world.run_engine();
        if (chance.coin()) world.run_call(chance.below(8));
        if (chance.coin()) world.commit();
        world.clock.pass(2ms);
      }
    };
    for (const bool is_forced : {false, chance.coin()}) {
      move(chance.below(30));
      if (const auto jobs = world.unsettled(); !jobs.empty()) {
        world.ask(jobs.back(), Verb::Kind::cancel, is_forced);
      }
      world.crashes[world.commits + 1 + chance.below(12)] =
          chance.coin() ? Fault::dies_before : Fault::dies_after;
    }

    REQUIRE_NOTHROW(world.finish());
    for (const auto& [situation, times] : world.seen) seen[situation] += times;
  }

  CHECK(seen["clean-up runs"] >= 50);
  CHECK(seen["clean-up is cut short"] >= 5);
}

TEST_CASE("H16: no turn starts early while steps wait for a worker") {
  storage::testing::InMemory backend;
  FunctionWorld world(backend.store(), backend.reader());
  for (int job = 0; job < 20; ++job) world.submit();

  world.finish();

  CHECK(world.seen["job succeeds"] == 20);
  CHECK(world.seen["early turn"] <= 2 * FunctionWorld::operations);  // The backlog has ended then.
}

TEMPLATE_TEST_CASE("H16: a store commits a result together with its turn", "",
                   storage::testing::InSqlite, storage::testing::InPostgres) {
  CHECK(play_stories<TestType>(5)["job succeeds"] != 0);
}

}  // namespace
}  // namespace stepd::testing
