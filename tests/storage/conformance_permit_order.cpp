#include <algorithm>
#include <catch2/catch.hpp>

#include "tests/storage/queue_in_store.hpp"

namespace stepd::storage::testing {
namespace {

using engine::CallHealth;
using engine::Permit;
using engine::SemaphorePolicy;
using JobNumbers = std::vector<std::int64_t>;

STORE_TEST_CASE("Q9: keys take turns at a full queue and each key keeps its order") {
  const auto per_key = GENERATE(1U, 2U, 100U);
  QueueInStore<TestType> queue(
      {.overall = {.concurrency = 1}, .per_key = {.concurrency = per_key}});
  std::vector<Permit> backlog;
  for (std::int64_t number = 1; number <= 10; ++number) {
    backlog.push_back(permit_of(number, number <= 5 ? "a" : "b"));
  }
  queue.ask(backlog);
  CHECK(queue.serve(2) == JobNumbers{1, 6});
  queue.restart();
  queue.commit({job_asking({permit_of(11, "c")}, queue.served_at + 1ms)});
  const JobNumbers expected = per_key == 1 ? JobNumbers{2, 7, 11, 3, 8, 4, 9, 5, 10}
                                           : JobNumbers{2, 7, 3, 8, 11, 4, 9, 5, 10};
  CHECK(queue.serve(9) == expected);
}

STORE_TEST_CASE("Q9: keys with a backlog get equal shares however old the backlog is") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 1}, .per_key = {.concurrency = 1}});
  std::vector<Permit> backlog;
  for (std::int64_t number = 1; number <= 12; ++number) {
    backlog.push_back(permit_of(number, std::to_string((number - 1) / 4)));
  }
  queue.ask(backlog);
  CHECK(queue.serve(12) == JobNumbers{1, 5, 9, 2, 6, 10, 3, 7, 11, 4, 8, 12});
}

STORE_TEST_CASE("Q9: a stream of new keys does not hold up a key with a backlog") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 1}, .per_key = {.concurrency = 9}});
  queue.ask_many(4, "busy");
  JobNumbers served;
  for (std::int64_t number = 5; number <= 12; ++number) {
    queue.ask({permit_of(number, std::to_string(number))});
    served.push_back(queue.serve(1).front());
  }
  CHECK(std::ranges::count(served, 4) == 1);
}

STORE_TEST_CASE("Q9: a higher priority takes the place of a waiter that has passed its key") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 1}, .per_key = {.concurrency = 1}});
  queue.ask({permit_of(1, "a")});
  queue.ask({permit_of(2, "b"), with_priority(permit_of(3, "c"), 1), permit_of(4, "b")});
  queue.ask({with_priority(permit_of(5, "b"), 2)});
  CHECK(queue.states() == "GKWKW");
  CHECK(queue.serve(5) == JobNumbers{1, 5, 3, 2, 4});
}

STORE_TEST_CASE("Q10: a request replaces the waiting ones of its key and keeps their turn") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 1}, .per_key = {.breaker_pause = 2s}});
  const auto job_at = [](std::int64_t number, const char* key, TimePoint now) {
    return job_asking({permit_of(number, key), engine::Overlap::debounce, {}, 3s}, now);
  };
  queue.commit({job_at(1, "a", noon), job_at(2, "a", noon), job_at(3, "b", noon)});
  queue.commit({job_at(4, "c", noon + 1s)});
  queue.restart();
  CHECK(queue.admit(noon + 1999ms).admit_at == noon + 2s);
  CHECK(queue.states() == "DKKK");
  queue.admit(noon + 2s);
  queue.admit(noon + 3s);
  CHECK(queue.states() == "DGWW");

  // Key b is past its maximum and stays ahead of c. The granted request of key a is not replaced.
  queue.commit({job_at(5, "b", noon + 4s), job_at(6, "b", noon + 4s), job_at(7, "a", noon + 4s)});
  CHECK(queue.states() == "DGDWDWK");
  queue.served_at = noon + 3s;
  CHECK(queue.serve(3) == JobNumbers{2, 6, 4});
}

STORE_TEST_CASE("Q9: new requests do not pass older ones after a queue has lost its keys") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 1}, .per_key = {.concurrency = 2}});
  queue.ask_many(4, "a");
  queue.define(serial);
  queue.ask({permit_of(5)});
  CHECK(queue.serve(5) == JobNumbers{1, 2, 3, 4, 5});
}

STORE_TEST_CASE("Q5: the trial goes to the fewest attempts and alternates between old and new") {
  const auto key = GENERATE(std::optional<std::string>(), std::optional<std::string>("a"));
  const engine::SemaphoreLevel level{.concurrency = 1, .breaker_failures = 1, .breaker_pause = 1s};
  QueueInStore<TestType> queue(key ? SemaphorePolicy{.per_key = level}
                                   : SemaphorePolicy{.overall = level});
  std::vector<Permit> permits;
  for (std::int64_t number = 1; number <= 250; ++number) {
    permits.push_back(permit_of(number, key));
    permits.back().attempts = number == 2 || number == 250 ? 3 : 0;
  }
  queue.ask(permits);
  TimePoint now = noon;
  for (const std::int64_t trial : {1, 3, 249, 4, 248}) {
    const BatchResult result =
        queue.apply({permit_use(trial, now), permit_release(trial, now, CallHealth::failing)});
    REQUIRE(result.changes.at(0) != conflict);
    now += 1s;
    queue.admit(now);
  }
}

STORE_TEST_CASE("Q5: a waiter with the ticket of the trial does not end the trial") {
  const auto key = GENERATE(std::optional<std::string>(), std::optional<std::string>("a"));
  const engine::SemaphoreLevel level{.concurrency = 1, .breaker_failures = 1, .breaker_pause = 1s};
  QueueInStore<TestType> queue(key ? SemaphorePolicy{.per_key = level}
                                   : SemaphorePolicy{.overall = level});
  queue.ask({permit_of(1, key), permit_of(2, key)});
  queue.apply({permit_use(1), permit_release(1, noon, CallHealth::failing)});
  const TimePoint now = noon + 1s;
  queue.admit(now);

  NewJob twin = job_asking({permit_of(3, key)}, now);
  twin.permits.ensure().requests.at(0).permit.ticket = 2;
  queue.commit({twin});
  Change withdrawal = permit_release(3, now);
  withdrawal.permits.ensure().updates.at(0).ticket = 2;
  queue.apply({withdrawal});

  CHECK(queue.apply({permit_use(2, now)}).changes.at(0) != conflict);
}

}  // namespace
}  // namespace stepd::storage::testing
