#include <catch2/catch.hpp>

#include "tests/planted/planted_bug.hpp"
#include "tests/transactions/transaction_story.hpp"

using namespace stepd::testing;
using stepd::engine::PlantedBug;

namespace {

/// The first complaint of so many stories; empty: none has one.
std::string first_complaint(std::uint64_t stories, Breach breach = Breach::none) {
  for (std::uint64_t seed = 0; seed < stories; ++seed) {
    if (std::string complaint = play_orders(seed, breach); !complaint.empty()) return complaint;
  }
  return {};
}

}  // namespace

TEST_CASE("P2 P5 P6 P7 P9 P10 P11: an order has its job and a job its order whatever happens",
          "[simulation]") {
  // The optimised `simulate --orders` plays 2000 stories.
  const std::string complaint = first_complaint(25);
  INFO(complaint);
  CHECK(complaint.empty());
  CHECK(play_orders(1'319'531'867).empty());  // One application fails through most of the rounds.
}

TEST_CASE("every bug that is planted in transactions is found by a story of chance",
          "[simulation]") {
  const auto [bug, name] = GENERATE(table<PlantedBug, const char*>({
      {PlantedBug::cancel_discards, "cancel_discards"},
      {PlantedBug::takes_silence_for_no, "takes_silence_for_no"},
      {PlantedBug::forgets_what_was_made, "forgets_what_was_made"},
      {PlantedBug::forgets_noted_cancel, "forgets_noted_cancel"},
      {PlantedBug::hurries_prepared, "hurries_prepared"},
      {PlantedBug::never_checks_back, "never_checks_back"},
      {PlantedBug::keeps_key_of_discarded, "keeps_key_of_discarded"},
  }));
  stepd::engine::planted_bug = bug;
  const std::string complaint = first_complaint(1000);
  stepd::engine::planted_bug = PlantedBug::none;
  INFO(name);
  CHECK(complaint != "");
}

TEST_CASE("every breach of the protocol of transactions shows", "[simulation]") {
  const auto [breach, name] = GENERATE(table<Breach, const char*>({
      {Breach::check_back_reads, "a check-back that only reads"},
      {Breach::commits_when_refused, "a commit after a refused insert"},
      {Breach::submits_early, "a submit before the commit"},
      {Breach::removes_rows, "rows that are removed early"},
  }));
  INFO(name);
  CHECK(first_complaint(1000, breach) != "");
}
