#include <catch2/catch.hpp>

#include "tests/planted/planted_bug.hpp"
#include "tests/sagas/saga_story.hpp"
#include "tests/support/seeds.hpp"

using namespace stepd::testing;
using stepd::engine::PlantedBug;
using stepd::tests::Seeds;

namespace {

constexpr Seeds saga_seeds{.first = 0, .count = 1000};

/// Returns the first complaint about these stories, or an empty text.
std::string first_complaint(Seeds seeds) {
  for (std::uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    if (std::string complaint = play_saga(seed); !complaint.empty()) return complaint;
  }
  return {};
}

struct Planted {
  explicit Planted(PlantedBug bug) { stepd::engine::planted_bug = bug; }
  ~Planted() { stepd::engine::planted_bug = PlantedBug::none; }
  Planted(const Planted&) = delete;
  Planted& operator=(const Planted&) = delete;
};

}  // namespace

TEST_CASE("M2 M6 M8 M9 M11 M14 M15 M16 M17: a saga keeps its promises whatever happens",
          "[simulation]") {
  CHECK_THAT(first_complaint(Seeds{.first = 0, .count = 300}.unless_overridden()),
             Catch::Equals(""));
}

TEST_CASE("every bug that is planted in sagas is found by a story of chance", "[simulation]") {
  const auto [bug, name] = GENERATE(table<PlantedBug, const char*>({
      {PlantedBug::forgets_early_letters, "forgets_early_letters"},
      {PlantedBug::drops_waiting_letters, "drops_waiting_letters"},
      {PlantedBug::keeps_name_of_unborn, "keeps_name_of_unborn"},
      {PlantedBug::starts_second_instance, "starts_second_instance"},
      {PlantedBug::takes_message_twice, "takes_message_twice"},
      {PlantedBug::mixes_letters_up, "mixes_letters_up"},
      {PlantedBug::lets_time_outs_wait, "lets_time_outs_wait"},
      {PlantedBug::publishes_failures, "publishes_failures"},
      {PlantedBug::saves_failures, "saves_failures"},
      {PlantedBug::keeps_cancelled_time_outs, "keeps_cancelled_time_outs"},
      {PlantedBug::forgets_given_up_letters, "forgets_given_up_letters"},
  }));
  const Planted planted(bug);
  INFO(name);
  CHECK_FALSE(first_complaint(saga_seeds).empty());
}
