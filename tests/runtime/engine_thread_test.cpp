#include "host/core/runtime/engine_thread.hpp"

#include <catch2/catch.hpp>
#include <functional>
#include <numeric>

#include "host/core/runtime/clock.hpp"
#include "tests/support/course.hpp"
#include "tests/support/manual_clock.hpp"
#include "tests/support/watched.hpp"

using namespace stepd;
using namespace stepd::runtime;

TEST_CASE("of much mail at once a part is handed on while the rest is looked at") {
  constexpr std::size_t sent = 1000;
  const auto definition = testing::job_of({testing::plain("a")});
  EngineInbox inbox(sent);
  inbox.put([&](EngineMail& mail) {
    for (std::size_t job = 0; job < sent; ++job) {
      mail.events.emplace_back(engine::Submission{.definition = definition});
    }
  });
  const SystemClock clock;
  tests::Watched<std::vector<std::size_t>> submits;
  {
    EngineThread thread(
        std::make_unique<engine::Engine>(engine::EngineSettings{},
                                         std::make_shared<const engine::Catalogue>()),
        {.inbox = inbox,
         .clock = clock,
         .hand_on =
             [&](const engine::Turn& turn) {
               submits.change([&](auto& all) { all.push_back(turn.submits.size()); });
             },
         .on_failure = [](const std::string& why) { FAIL(why); }});
  }

  const auto handed_on = submits.copy();
  CHECK(std::accumulate(handed_on.begin(), handed_on.end(), std::size_t{0}) == sent);
  CHECK(std::ranges::max(handed_on) < sent / 4);
}

TEST_CASE("X48: an engine is unresponsive from a wake-up until its next turn") {
  using namespace std::chrono_literals;
  EngineInbox inbox(1);
  inbox.put([](EngineMail& mail) {
    mail.events.emplace_back(
        engine::Submission{.definition = testing::job_of({testing::plain("a")})});
  });
  tests::ManualClock clock;
  tests::Watched<bool> is_blocked;
  const auto block = [&](const engine::Turn& turn) {
    if (turn.submits.empty()) return;
    is_blocked.change([](bool& value) { value = true; });
    static_cast<void>(is_blocked.wait_until(std::logical_not{}));
  };
  EngineThread thread(
      std::make_unique<engine::Engine>(engine::EngineSettings{},
                                       std::make_shared<const engine::Catalogue>()),
      {.inbox = inbox, .clock = clock, .hand_on = block, .on_failure = [](const std::string&) {}});
  REQUIRE(is_blocked.wait_until(std::identity{}));

  clock.pass(1h);
  CHECK(thread.unresponsive_for() == 0s);
  clock.pass(2min);
  CHECK(thread.unresponsive_for() == 2min);

  is_blocked.change([](bool& value) { value = false; });
  CHECK(tests::eventually([&] { return thread.unresponsive_for() == 0s; }));
}
