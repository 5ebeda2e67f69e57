#include "host/core/engine/check_pace.hpp"

#include <catch2/catch.hpp>

using namespace std::chrono_literals;

TEST_CASE("P4: check-backs go at a quarter of their pace while the host has its hands full") {
  const auto since_full = GENERATE(0s, 2s);
  const stepd::engine::SteadyPoint now{1h};
  stepd::engine::CheckPace pace(64);
  pace.give_way(now - since_full);

  for (int job = 1; job <= 1000; ++job) static_cast<void>(pace.wait_of({job}, "orders", now));

  CHECK(pace.wait_of({1001}, "orders", now) == (since_full == 0s ? 24s : 6s));
}
