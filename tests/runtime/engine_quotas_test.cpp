#include <catch2/catch.hpp>
#include <random>

#include "tests/support/turn_by_turn.hpp"

namespace stepd::testing {
namespace {

/// An engine with a window of 16 jobs and 4 slots.
struct HostWithQuotas : TurnByTurn {
  explicit HostWithQuotas(const Quota& of_flood) : TurnByTurn({plain("a"), plain("b")}) {
    window = 16;
    calls_max = 4;
    restart();
    limit_flood(of_flood);
  }

  void limit_flood(const Quota& quota) { turn(QuotasChanged{{.tenants = {{"flood", quota}}}}); }
  void offer_jobs(const std::string& tenant, int jobs, std::int32_t priority = 0) {
    auto job = std::make_shared<JobDefinition>(definition());
    job->tenant = tenant;
    job->priority = priority;
    job->is_own = is_own;
    for (int each = 0; each < jobs; ++each) offer(job);
  }
  /// Ends one of the calls that run, which are those in `started`.
  void finish(std::size_t call, Duration took = 1s) {
    const CallId id = started.at(call).id;
    started.erase(started.begin() + static_cast<std::ptrdiff_t>(call));
    turn(CallReported{id, ok(), took});
  }
  [[nodiscard]] std::size_t running(const std::string& tenant) const {
    return static_cast<std::size_t>(std::ranges::count(started, tenant, &CallRequest::tenant));
  }

  bool is_own = false;
};

TEST_CASE("Q12: a tenant at its quota holds few jobs in memory and causes no claims") {
  HostWithQuotas host({.calls_max = 2});
  host.offer_jobs("flood", 100, 100);
  host.settle();
  CHECK(host.running("flood") == 2);
  CHECK(host.load().jobs == 4);
  const std::size_t claims = host.claims;

  host.offer_jobs("flood", 100, 100);
  host.offer_jobs("calm", 1);
  host.pass(1min);

  CHECK(host.running("calm") == 1);
  CHECK(host.claims == claims);
}

TEST_CASE("Q12: a backlog of a lower priority passes a tenant that is at its quota") {
  HostWithQuotas host({.calls_max = 1});
  host.offer_jobs("flood", 50, 100);
  host.offer_jobs("calm", 50);
  host.settle();

  for (int call = 0; call < 80; ++call) {
    REQUIRE(host.running("calm") == 3);
    host.finish(host.started.front().tenant == "flood" ? 1 : 0);
    host.settle();
  }
}

TEST_CASE("Q12: the jobs that stepd runs for itself are outside the quota") {
  HostWithQuotas host({.calls_max = 1});
  host.is_own = true;
  host.offer_jobs("flood", 2);
  host.is_own = false;
  host.offer_jobs("flood", 2);
  host.settle();

  CHECK(host.running("flood") == 3);
}

TEST_CASE("Q12: after a long wait a job of stepd's own passes the backlog of its tenant") {
  HostWithQuotas host({.calls_max = 1});
  host.is_own = true;
  host.offer_jobs("flood", 1);
  host.settle();
  host.is_own = false;
  host.offer_jobs("flood", 50);
  host.settle();
  host.end_call(host.started.front().id, sleeps(1min));
  host.settle();
  const std::size_t calls = host.started.size();

  host.pass(1min);

  CHECK(host.started.size() == calls + 1);
}

TEST_CASE("Q13: a stored backlog loses the priority that is above a new quota") {
  HostWithQuotas host({});
  host.offer_jobs("flood", 60, 100);
  host.offer_jobs("calm", 1);
  host.settle();

  host.limit_flood({.priority_max = 0});
  host.settle();
  host.finish(0);
  host.settle();

  CHECK(host.running("calm") == 1);
}

TEST_CASE("Q12: in any order of events the quota holds and no job is forgotten") {
  std::mt19937 random(GENERATE(range(1U, 13U)));
  std::size_t quota = 2;
  HostWithQuotas host({.calls_max = quota});
  std::uint64_t jobs = 0;
  for (int event = 0; event < 300; ++event) {
    const std::size_t allowed = std::max(quota, host.running("flood"));
    const auto choice = random() % 20;
    if (choice < 4) {
      host.offer_jobs(choice == 0 ? "calm" : "flood", 1, random() % 4 == 0 ? 50 : 0);
      ++jobs;
    } else if (choice < 12 && !host.started.empty()) {
      host.finish(random() % host.started.size(), random() % 2 == 0 ? 1s : 0s);
    } else if (choice == 12) {
      host.commit();  // The calls that were decided under the old quota start now.
      quota = 1 + random() % 3;
      host.limit_flood({.calls_max = quota});
      continue;
    } else {
      host.commit();
      host.turn();
    }
    REQUIRE(host.running("flood") <= allowed);
  }

  for (host.settle(); !host.started.empty(); host.settle()) host.finish(0);

  CHECK(host.reader().counts() == std::vector<storage::Count>{{JobWord::succeeded, jobs}});
}

}  // namespace
}  // namespace stepd::testing
