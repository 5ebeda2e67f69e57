#include <catch2/catch.hpp>
#include <cstdint>
#include <map>

#include "storage/memory/memory_store.hpp"
#include "tests/support/function_world.hpp"

namespace stepd::testing {
namespace {

using Fault = FunctionWorld::Fault;

/// Returns the number of commits.
std::uint64_t run_function(int discards, bool siblings, std::map<std::uint64_t, Fault> crashes) {
  storage::MemoryStore store;
  FunctionWorld world(store, store);
  world.crashes = std::move(crashes);
  world.submit(discards, siblings);
  REQUIRE_NOTHROW(world.finish());
  REQUIRE(world.seen["job succeeds"] == 1);
  return world.commits;
}

TEST_CASE("H16: a function of three operations takes five commits") {
  CHECK(run_function(-1, false, {}) == 5);
}

TEST_CASE("H16 D2: a function with early turns ends right after any two crashes") {
  const int discards = GENERATE(-1, 0, 2);
  const bool siblings = GENERATE(false, true);
  const Fault first = GENERATE(Fault::dies_before, Fault::dies_after);
  const Fault second = GENERATE(Fault::dies_before, Fault::dies_after);

  const std::uint64_t commits = run_function(discards, siblings, {});
  for (std::uint64_t one = 1; one <= commits; ++one) {
    CAPTURE(discards, siblings, first, second, one);
    const std::uint64_t with_crash = run_function(discards, siblings, {{one, first}});
    for (std::uint64_t other = one + 1; other <= with_crash; ++other) {
      CAPTURE(other);
      run_function(discards, siblings, {{one, first}, {other, second}});
    }
  }
}

}  // namespace
}  // namespace stepd::testing
