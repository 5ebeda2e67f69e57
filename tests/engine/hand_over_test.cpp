#include <catch2/catch.hpp>

#include "host/core/engine/engine.hpp"
#include "model/shared_catalogue.hpp"
#include "tests/support/course.hpp"

namespace stepd::testing {
namespace {

/// An engine that has the step types "a" and "c", beside a host that has "b".
struct HostWithoutB {
  HostWithoutB() {
    static_cast<void>(turn(JobsClaimed{}));
    static_cast<void>(turn(JobsClaimed{}));
  }

  Turn turn(Event event) {
    Turn made = engine.turn({&event, 1}, {noon, SteadyPoint(1h)});
    engine.settled({.batch = made.batch});
    return made;
  }
  Turn submit(const std::vector<StepSketch>& steps) {
    return turn(Submission{.definition = job_of(steps)});
  }

  Catalogue own = catalogue_of({plain("a"), plain("c")});
  std::vector<Catalogue> others{catalogue_of({plain("b")})};
  std::uint64_t target = target_of(*others.front().find("type.b"), true);
  Engine engine{{.host_number = 0},
                std::make_shared<const Catalogue>(with_other_hosts(own, others))};
};

std::vector<CallRequest> calls_started_in(const Turn& turn) {
  std::vector<CallRequest> calls;
  for (const CommitEffect& effect : turn.effects) {
    if (const auto* call = std::get_if<StartCall>(&effect.action)) calls.push_back(*call->request);
  }
  return calls;
}

StepSketch following(std::string id, std::vector<StepIndex> steps) {
  return {.id = std::move(id), .after = std::move(steps)};
}

TEST_CASE("N8: a host calls each ready step once and then hands the job over") {
  HostWithoutB host;

  const auto calls =
      calls_started_in(host.submit({plain("a"), following("b", {}), following("c", {0})}));
  REQUIRE(calls.size() == 1);
  CHECK(calls.front().step == "a");
  const Turn last = host.turn(CallReported{calls.front().id, ok()});

  CHECK(calls_started_in(last).empty());
  REQUIRE(last.changes.size() == 1);
  CHECK(last.changes.front().release);
  const JobHead head = last.changes.front().head.value_or(JobHead{});
  CHECK(head.target == host.target);
  CHECK(head.due == noon);
  CHECK(head.needs.empty());
}

TEST_CASE("N8: a job stays and is claimed again when the other host has gone") {
  HostWithoutB host;
  const Turn left = host.submit({plain("b")});
  REQUIRE(left.submits.size() == 1);
  CHECK_FALSE(left.submits.front().claimed);
  CHECK(left.submits.front().head.target == host.target);
  const auto calls =
      calls_started_in(host.submit({plain("a"), following("b", {}), following("c", {0})}));

  const Turn alone = host.turn(CatalogueChanged{std::make_shared<const Catalogue>(host.own)});

  CHECK(std::get<ClaimJobs>(alone.requests.at(0)).foreign_targets.empty());
  CHECK(calls_started_in(host.turn(CallReported{calls.at(0).id, ok()})).at(0).step == "c");
}

}  // namespace
}  // namespace stepd::testing
