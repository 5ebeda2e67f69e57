#include "host/features/backup/modest_pace.hpp"

#include <catch2/catch.hpp>

using namespace std::chrono_literals;

TEST_CASE("X37: a backup rests by how busy the daemon is otherwise") {
  struct Row {
    std::chrono::milliseconds worked, others, rest;
  };
  const Row row = GENERATE(Catch::Generators::values<Row>({{10ms, 0ms, 0ms},
                                                           {10ms, 500ms, 75ms},
                                                           {10ms, 1000ms, 150ms},
                                                           {10ms, 4000ms, 150ms},
                                                           {1ms, 1000ms, 0ms},
                                                           {900ms, 1000ms, 250ms}}));
  stepd::daemon::ModestPace pace({});

  const auto rest =
      pace.rest({.steady = 1s, .own_cpu = row.worked, .daemon_cpu = row.worked + row.others});

  CHECK(rest == row.rest);
}
