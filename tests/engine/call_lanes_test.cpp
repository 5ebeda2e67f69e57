#include "host/core/engine/call_lanes.hpp"

#include <catch2/catch.hpp>
#include <vector>

using namespace stepd::engine;
using namespace std::chrono_literals;

namespace {

CallLanes lanes() {
  return CallLanes({.calls_max = 2, .quick_calls_max = 3, .quick_below = 100us});
}

using Jobs = std::vector<std::int64_t>;

/// The order in which the waiting steps would get a slot.
Jobs drain(CallLanes& lane) {
  Jobs order;
  while (const auto next = lane.next()) order.push_back(next->job.value);
  return order;
}

}  // namespace

TEST_CASE("a type is quick once it is measured so and not before", "[engine]") {
  CallLanes measured = lanes();
  CHECK_FALSE(measured.is_quick("t"));
  measured.measured("t", 5us);
  CHECK(measured.is_quick("t"));
  CHECK_FALSE(measured.is_quick("u"));
}

TEST_CASE("one slow call leaves a quick type quick and several do not", "[engine]") {
  CallLanes measured = lanes();
  measured.measured("t", 5us);
  measured.measured("t", 2s);
  CHECK(measured.is_quick("t"));
  measured.measured("t", 2s);
  measured.measured("t", 2s);
  CHECK_FALSE(measured.is_quick("t"));
}

TEST_CASE("a type that becomes quick is seen to be after some calls however slow it was",
          "[engine]") {
  CallLanes measured = lanes();
  measured.measured("t", 1h);
  CHECK_FALSE(measured.is_quick("t"));
  for (int call = 0; call < 16; ++call) measured.measured("t", 5us);
  CHECK(measured.is_quick("t"));
}

TEST_CASE("each lane gives no more slots than it has", "[engine]") {
  CallLanes::Tenant tenant;
  CallLanes lane = lanes();
  for (StepIndex step = 0; step < 5; ++step) {
    lane.wait(tenant, false, {{1}, step}, {});
    lane.wait(tenant, true, {{2}, step}, {});
  }
  std::size_t slow = 0;
  std::size_t quick = 0;
  while (const auto next = lane.next()) {
    const bool is_quick = next->job.value == 2;
    ++(is_quick ? quick : slow);
    lane.take(tenant, is_quick);
  }
  CHECK(slow == 2);
  CHECK(quick == 3);
  lane.give_back(tenant, false);
  CHECK(lane.next()->step == 2);
}

TEST_CASE("of waiting steps compensations go first and then the earliest turn", "[engine]") {
  CallLanes::Tenant tenant;
  CallLanes lane = lanes();
  const TimePoint noon{12h};
  lane.wait(tenant, false, {{1}, 0}, {.since = noon, .priority = 0});
  lane.wait(tenant, false, {{2}, 0}, {.since = noon + 5s, .priority = 1});
  lane.wait(tenant, false, {{3}, 0}, {.since = noon + 15s, .priority = 1});
  lane.wait(tenant, false, {{4}, 0}, {.first = true, .since = noon + 1h, .priority = -100});
  lane.wait(tenant, false, {{5}, 0}, {.since = noon, .priority = 0});
  lane.wait(tenant, false, {{6}, 0}, {.first = true, .since = noon + 1h, .priority = 0});

  CHECK(drain(lane) == Jobs{6, 4, 2, 1, 5, 3});
}

TEST_CASE("the steps of a job that is taken back wait no longer", "[engine]") {
  CallLanes::Tenant tenant;
  CallLanes lane = lanes();
  lane.wait(tenant, false, {{1}, 0}, {});
  lane.wait(tenant, true, {{1}, 1}, {});
  lane.wait(tenant, false, {{2}, 0}, {});

  lane.take_back({1});

  CHECK(lane.next()->job.value == 2);
  CHECK_FALSE(lane.next());
  CHECK(tenant.is_idle());
}

TEST_CASE("Q8: the tenant with the fewest slots is next and equal ones take turns", "[engine]") {
  CallLanes::Tenant busy;
  CallLanes::Tenant second;
  CallLanes::Tenant third;
  CallLanes lane = lanes();
  lane.take(busy, false);
  lane.wait(busy, false, {{11}, 0}, {.first = true});
  for (const std::int64_t job : {21, 22, 23}) lane.wait(second, false, {{job}, 0}, {});
  for (const std::int64_t job : {31, 32}) lane.wait(third, false, {{job}, 0}, {});

  CHECK(drain(lane) == Jobs{21, 31, 22, 32, 23, 11});
}

TEST_CASE("Q8: the earliest step sets the priority for slots and higher ones join in", "[engine]") {
  CallLanes::Tenant backlog;
  CallLanes::Tenant lower;
  CallLanes::Tenant higher;
  CallLanes lane = lanes();
  const TimePoint noon{12h};
  for (const std::int64_t job : {11, 12, 13})
    lane.wait(backlog, false, {{job}, 0}, {.since = noon});
  lane.wait(lower, false, {{21}, 0}, {.since = noon, .priority = -1});
  lane.wait(higher, false, {{31}, 0}, {.since = noon + 1h, .priority = 1});

  CHECK(drain(lane) == Jobs{11, 31, 12, 13, 21});
}

TEST_CASE("spare slots go to plugins with few calls and are bounded", "[engine]") {
  CallLanes::Tenant tenant;
  CallLanes lane({.calls_max = 5, .quick_calls_max = 3, .quick_below = 100us, .spare_slots = 6});
  const std::vector<CallLanes::Plugin*> plugins{lane.plugin("a"), lane.plugin("b"),
                                                lane.plugin("c")};
  for (std::int64_t job = 0; job < 3; ++job) {
    CallLanes::Plugin* plugin = plugins[static_cast<std::size_t>(job)];
    for (StepIndex step = 0; step < 9; ++step)
      lane.wait(tenant, false, {{job}, step}, {.plugin = plugin});
  }

  Jobs started;
  while (const auto next = lane.next()) {
    lane.take(tenant, false, plugins[static_cast<std::size_t>(next->job.value)]);
    started.push_back(next->job.value);
  }

  CHECK(started == Jobs{0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2});
}
