#include <catch2/catch.hpp>

#include "tests/support/turn_by_turn.hpp"

using namespace stepd::testing;

namespace {

/// A window of 16 jobs and 4 slots. Calls end in the order in which they began.
class SharedHost {
 public:
  SharedHost() {
    host.window = 16;
    host.calls_max = 4;
    host.restart();
  }

  void submit(const std::string& tenant, int jobs, std::int32_t priority = 0) {
    auto definition = std::make_shared<JobDefinition>(host.definition());
    definition->tenant = tenant;
    definition->priority = priority;
    for (int each = 0; each < jobs; ++each) host.offer(definition);
    host.settle();
  }

  /// Ends so many slow calls, and returns the tenants of the calls that begin meanwhile.
  std::string end_calls(int calls, const Outcome& outcome = ok()) {
    const std::size_t before = host.started.size();
    for (int each = 0; each < calls; ++each) {
      host.turn(CallReported{host.started.at(ended_++).id, outcome, 1s});
      host.settle();
    }
    std::string tenants;
    for (const CallRequest& call : std::span(host.started).subspan(before)) tenants += call.tenant;
    return tenants;
  }

  TurnByTurn host{{plain("a")}};

 private:
  std::size_t ended_ = 0;
};

}  // namespace

TEST_CASE("Q8: a job behind the backlog of another tenant gets the next slot", "[runtime]") {
  SharedHost shared;
  shared.submit("a", 60);
  shared.submit("b", 1);

  CHECK(shared.end_calls(3) == "baa");
}

TEST_CASE("Q8: a second backlog gets half of the slots while the window is full", "[runtime]") {
  SharedHost shared;
  shared.submit("a", 60);
  shared.submit("b", 60);

  CHECK(std::ranges::count(shared.end_calls(4), 'b') == 2);
  CHECK(std::ranges::count(shared.end_calls(40), 'b') == 20);
}

TEST_CASE("Q8: a job whose wait ends is claimed beyond the window", "[runtime]") {
  const bool by_event = GENERATE(false, true);
  SharedHost shared;
  shared.submit("default", 1);
  shared.end_calls(1, awaits("k", 1h));
  shared.submit("a", 60);
  REQUIRE(shared.host.load().jobs == 16);

  if (by_event) shared.host.send("e", "k");
  shared.host.pass(by_event ? 1s : 1h);

  CHECK(shared.end_calls(1) == "default");
}

TEST_CASE("Q8: a lower priority stays behind the backlog of another tenant", "[runtime]") {
  SharedHost shared;
  shared.submit("a", 30, 1);
  shared.submit("b", 1);

  CHECK(shared.host.load().jobs == 16);
  CHECK(shared.end_calls(27) == std::string(26, 'a') + "b");
}

TEST_CASE("Q8: a higher priority gets all slots while the window is full", "[runtime]") {
  SharedHost shared;
  shared.submit("a", 60);
  shared.submit("b", 20, 1);

  CHECK(shared.end_calls(21) == std::string(20, 'b') + "a");
}

TEST_CASE("Q8: several backlogs leave room for a tenant without a job in memory", "[runtime]") {
  SharedHost shared;
  for (const char* tenant : {"a", "b", "c", "d"}) shared.submit(tenant, 20);
  const std::size_t before = shared.host.load().jobs;

  shared.submit("e", 5);

  CHECK(shared.host.load().jobs == before + 1);
}

TEST_CASE("Q8: many tenants fill twice the window and all get their turn", "[runtime]") {
  SharedHost shared;
  shared.submit("a", 200);
  for (int tenant = 0; tenant < 80; ++tenant) shared.submit("t" + std::to_string(tenant), 1);

  CHECK(shared.host.load().jobs == 32);
  CHECK(std::ranges::count(shared.end_calls(100), 't') == 80);
}

TEST_CASE("Q8: the submits of a single tenant cause no claim beyond the window", "[runtime]") {
  SharedHost shared;
  shared.submit("a", 20);
  const std::size_t claims = shared.host.claims;

  shared.submit("a", 20);
  shared.end_calls(3);

  CHECK(shared.host.claims == claims);
  CHECK(shared.host.load().jobs == 13);
}
