#include <catch2/catch.hpp>

#include "host/core/flow/functions/function_record.hpp"

TEST_CASE("H12: a rerun remembers its origins even if it has kept no result") {
  stepd::flow::FunctionState state;
  state.key = "new";
  state.origins = {{.results = 0, .idempotency_key = "old", .job = "1"}};
  state.kept_results = GENERATE(0U, 2U);
  const bool is_parallel = GENERATE(false, true);
  if (is_parallel) state.keys.lose_order();

  const auto loaded = stepd::flow::FunctionState::from(state.stored());

  CHECK(loaded.origins == state.origins);
  CHECK(loaded.kept_results == state.kept_results);
}

TEST_CASE("H15: a commit covers the results in the order in which the function has had them") {
  stepd::flow::FunctionState state;
  state.committed = {.count = 2, .exceptions = {2, 3}};

  const auto committed = stepd::flow::FunctionState::from(state.stored()).committed;

  const auto covers = [&committed](std::uint32_t number, bool is_discarded) {
    stepd::storage::ChildLine child;
    child.number = number;
    child.discarded = is_discarded;
    return committed.covers(child);
  };
  CHECK((covers(1, false) && covers(3, false)));
  CHECK_FALSE((covers(0, false) || covers(2, false) || covers(4, false) || covers(1, true)));
}
