#include "host/core/runtime/expiry_pace.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

namespace stepd::runtime {
namespace {

using engine::SteadyPoint;
using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr ExpiryPace::Settings settings{.interval = seconds(1), .removed_max = 200};
constexpr SteadyPoint noon{std::chrono::hours(12)};

/// A committer that always has a batch to record; what it has recorded expires at once.
struct BusyCommitter {
  ExpiryPace pace{settings, noon};
  SteadyPoint now = noon;
  std::size_t expired = 0;  // and still there
  engine::Duration removing{};

  /// Each job of the batch comes and settles in it: two items.
  void record(std::size_t jobs) {
    now += milliseconds(1) + jobs * microseconds(20);
    pace.recorded(2 * jobs);
    expired += jobs;
    if (!pace.is_due(now)) return;
    const SteadyPoint began = now;
    const std::size_t count = std::min(expired, pace.limit());
    now += milliseconds(1) + count * microseconds(20);
    removing += now - began;
    expired -= count;
    pace.removed({.count = count, .began = began, .over = now});
  }
};

TEST_CASE("D5: under a load without end no more is kept than what has just come") {
  const std::size_t jobs = GENERATE(20, 100, 128, 500, 2000);
  BusyCommitter committer;
  committer.expired = 50'000;

  for (int batch = 0; batch < 5'000; ++batch) committer.record(jobs);

  CHECK(committer.expired <= 2 * std::max(jobs, settings.removed_max));
}

TEST_CASE("D5: where little is recorded removing takes a third of the time") {
  BusyCommitter committer;
  committer.expired = 1'000'000;

  for (int batch = 0; batch < 1'000; ++batch) committer.record(1);

  CHECK(committer.expired > 0);
  CHECK(committer.removing * 3 < (committer.now - noon) * 1.05);
}

TEST_CASE("D5: once nothing is left the next look comes after the interval whatever is recorded") {
  ExpiryPace pace(settings, noon);
  REQUIRE(pace.is_due(noon));

  pace.removed({.count = 0, .began = noon, .over = noon});
  pace.recorded(100'000);

  CHECK_FALSE(pace.is_due(noon + milliseconds(999)));
  CHECK(pace.is_due(noon + seconds(1)));
  CHECK(pace.limit() == settings.removed_max);
}

TEST_CASE("D5: without other work what has expired is removed without a pause") {
  ExpiryPace pace(settings, noon);

  pace.removed({.count = 200, .began = noon, .over = noon + milliseconds(4), .is_alone = true});

  CHECK(pace.due() == noon + milliseconds(4));
}

TEST_CASE("D4: without room nothing is removed until it is tried again") {
  ExpiryPace pace(settings, noon);
  pace.removed({.count = 200, .began = noon, .over = noon});
  pace.recorded(1'000);

  pace.wait_until(noon + seconds(15));

  CHECK_FALSE(pace.is_due(noon + seconds(14)));
  CHECK(pace.is_due(noon + seconds(15)));
}

}  // namespace
}  // namespace stepd::runtime
