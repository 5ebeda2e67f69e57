#include <catch2/catch.hpp>
#include <cstdlib>
#include <optional>
#include <string>

#include "tests/planted/planted_bug.hpp"
#include "tests/simulation/story.hpp"
#include "tests/support/seeds.hpp"

using stepd::simulation::missing_from;
using stepd::simulation::play_story;
using stepd::simulation::Sum;

namespace {

std::uint64_t number_from(const char* name, std::uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text ? std::strtoull(text, nullptr, 10) : otherwise;
}

}  // namespace

TEST_CASE("D2: no story of chance breaks a promise under the sanitizers") {
  const std::uint64_t first = number_from("STEPD_SEED", 1);
  const bool is_replay = number_from("STEPD_SEED", 0) != 0;
  const std::uint64_t count = number_from("STEPD_SEEDS", is_replay ? 1 : 120);
  Sum sum;
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    const auto broken = play_story(seed, sum);
    if (broken) FAIL(*broken);
  }
  if (!stepd::tests::uses_default_seeds()) return;
  if (count > 100) {
    CHECK(sum.seen["jobs"] > count * 2);
    CHECK(sum.crashes > count);
  }
  if (count >= 2000) {
    CHECK(missing_from(sum).empty());
  }
}

TEST_CASE("D8: an assertion stops a planted bug before it breaks a promise") {
  using stepd::engine::PlantedBug;
  const auto [bug, belief] = GENERATE(table<PlantedBug, std::string>({
      {PlantedBug::compensates_in_any_order, "a compensation begins only after"},
      {PlantedBug::compensates_beside_call, "while one of its calls runs"},
      {PlantedBug::runs_settled_again, "a settled job does not change"},
      {PlantedBug::repeats_after_success, "a step that has taken effect is not executed again"},
      {PlantedBug::settles_before_children, "a job settles after its child jobs"},
      {PlantedBug::turns_back_past_pivot, "a job does not roll back past its pivot"},
      {PlantedBug::starts_while_paused, "no call starts while a job is paused"},
      {PlantedBug::starts_after_any, "executed only after all steps that it follows"},
  }));
  stepd::engine::planted_bug = bug;
  stepd::engine::asserts_beside_planted_bug = true;

  Sum sum;
  std::optional<std::string> finding;
  for (std::uint64_t seed = 1; seed <= 2000 && !finding; ++seed) finding = play_story(seed, sum);
  stepd::engine::planted_bug = PlantedBug::none;
  stepd::engine::asserts_beside_planted_bug = false;

  CHECK_THAT(finding.value_or("nothing is found"), Catch::Contains(belief));
}
