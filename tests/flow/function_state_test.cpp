#include <catch2/catch.hpp>

#include "host/flow/functions/function_record.hpp"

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
