#include "host/core/engine/clock_leaps.hpp"

#include <catch2/catch.hpp>

#include "tests/support/course.hpp"

using namespace stepd::testing;

TEST_CASE("T1: what began before a leap ahead has as much longer to go", "[engine]") {
  ClockLeaps leaps;
  Now now{noon, SteadyPoint(1h)};
  const auto pass = [&now](Duration span) { now = {now.wall + span, now.steady + span}; };
  CHECK(leaps.look(now) == 0s);
  const Due before{noon + 3h, 3h};
  pass(1h);
  now.wall += 24h;
  CHECK(leaps.look(now) == 24h);
  const Due after{now.wall + 3h, 3h};
  CHECK(leaps.end_of(before) == noon + 27h);
  CHECK(leaps.end_of(after) == after.at);
  CHECK(leaps.end_of({noon + 3h, {}}) == noon + 3h);

  SECTION("and so has what is kept for a time") {
    CHECK(leaps.ago(2h, now.wall) == noon - 1h);
    pass(2h);
    CHECK(leaps.ago(1h, now.wall) == noon + 26h);
    CHECK(leaps.ago(3h, now.wall) == noon);
  }
  SECTION("until the clock is set back") {
    now.wall -= 24h;
    CHECK(leaps.look(now) == -24h);
    CHECK(leaps.end_of(before) == before.at);
  }
  SECTION("as far as it is not set back") {
    now.wall -= 20h;
    CHECK(leaps.look(now) == -20h);
    CHECK(leaps.end_of(before) == before.at + 4h);
  }
  SECTION("give or take a second") {
    now.wall += 500ms;
    CHECK(leaps.look(now) == 0s);
  }
}
