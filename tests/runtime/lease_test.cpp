#include <catch2/catch.hpp>

#include "host/core/cluster/heartbeat.hpp"
#include "tests/runtime/fake_hosts.hpp"
#include "tests/support/manual_clock.hpp"

namespace stepd::cluster {
namespace {

using namespace std::chrono_literals;
using engine::OutcomeKind;

/// Both ends of a guard.
struct NotedCalls final : runtime::AttemptRunner, runtime::AttemptSink {
  void start(std::vector<engine::BoxedCall> requests) override { started += requests.size(); }
  void stop(const engine::CallId&, engine::StopCause) override { ++stopped; }
  void shut_down() override {}
  void ended(std::vector<engine::CallReported> reports) override {
    for (const auto& report : reports) outcomes.push_back(report.outcome.kind);
  }
  void overran(engine::CallOverran) override {}
  plugin::HostAnswer answer(const engine::CallRequest&, plugin::CallQuestion question) override {
    if (failures-- > 0) throw storage::StoreError(storage::StoreError::Kind::away, "planted");
    return plugin::answered_by(plugin::EmptyHost{}, question);
  }
  void add_outbox_jobs(const engine::CallRequest&, engine::Outcome&) override {}
  void progressed(const engine::CallRequest&, std::uint32_t, std::string) override {}

  std::size_t started = 0;
  std::size_t stopped = 0;
  int failures = 0;
  std::vector<OutcomeKind> outcomes;
};

/// A host with a lease of 10 s, renewed at `began`.
struct LeasedHost {
  LeasedHost() {
    guard.wrap(calls);
    guard.renew(began);
  }
  static engine::CallId call(std::uint64_t number) { return {{1}, number}; }
  void start(std::uint64_t number, engine::Duration extension = {}) {
    start_call({.id = call(number), .lease_extension = extension});
  }
  void start_call(engine::CallRequest request) {
    std::vector<engine::BoxedCall> requests;
    requests.push_back(std::make_unique<engine::CallRequest>(std::move(request)));
    guard.start(std::move(requests));
  }
  void end(std::uint64_t number, OutcomeKind kind) {
    guard.ended({{call(number), {.kind = kind}}});
  }

  tests::ManualClock clock;
  const engine::SteadyPoint began = clock.steady();
  NotedCalls calls;
  std::optional<engine::SteadyPoint> kill_at;
  engine::Duration frozen_while_arming{};
  LeaseGuard guard{{.sink = calls,
                    .now = [this] { return clock.steady(); },
                    .kill_at =
                        [this](std::optional<engine::SteadyPoint> at) {
                          clock.pass(std::exchange(frozen_while_arming, {}));
                          kill_at = at;
                        },
                    .is_store_away = [] { return false; }},
                   10s};
};

TEST_CASE_METHOD(LeasedHost, "N4 N6: calls are stopped 5 s before the lease ends and end as lost") {
  start(1);
  start(2);
  CHECK(kill_at == began + 7s);

  clock.pass(4999ms);
  CHECK(guard.enforce().allows_calls);
  CHECK(calls.stopped == 0);
  clock.pass(1ms);
  CHECK_FALSE(guard.enforce().allows_calls);
  CHECK(calls.stopped == 2);

  end(1, OutcomeKind::cancelled);
  CHECK(kill_at == began + 7s);
  end(2, OutcomeKind::succeeded);
  CHECK_FALSE(kill_at);
  CHECK(calls.outcomes == std::vector{OutcomeKind::lost, OutcomeKind::succeeded});
}

TEST_CASE_METHOD(LeasedHost, "N4: a call with an extension is stopped and killed so much later") {
  start(1);
  start(2, 30s);
  start(3, 60s);

  clock.pass(5s);
  CHECK(guard.enforce().running == 1);
  CHECK(calls.stopped == 1);
  CHECK(kill_at == began + 7s);
  end(1, OutcomeKind::cancelled);
  CHECK(kill_at == began + 37s);

  clock.pass(29999ms);
  guard.enforce();
  CHECK(calls.stopped == 1);
  clock.pass(1ms);
  guard.enforce();
  CHECK(calls.stopped == 2);
  clock.pass(2001ms);
  guard.enforce();
  CHECK(kill_at == began + 37s);

  end(2, OutcomeKind::cancelled);
  CHECK(kill_at == began + 67s);
  end(3, OutcomeKind::retry);
  CHECK(calls.outcomes == std::vector{OutcomeKind::lost, OutcomeKind::lost, OutcomeKind::retry});
}

TEST_CASE_METHOD(LeasedHost, "N4: an extension moves the kill timer only outside the lease") {
  start(1, 30s);
  guard.enforce();
  CHECK(kill_at == began + 7s);

  clock.pass(6s);
  guard.enforce();
  start(2);
  CHECK(kill_at == began + 37s);
  CHECK(calls.started == 1);

  guard.renew(began + 6s);
  CHECK(kill_at == began + 13s);
  CHECK(calls.started == 2);
  CHECK(calls.stopped == 0);
}

TEST_CASE_METHOD(LeasedHost, "N4 U15: a fenced host stops its requests but no call with a lease") {
  start(1, 30s);
  start_call({.id = call(2), .on_worker = true, .worker_lease = 40s});

  guard.revoke();
  end(1, OutcomeKind::cancelled);
  end(2, OutcomeKind::cancelled);

  CHECK(calls.stopped == 1);
  CHECK(calls.outcomes == std::vector{OutcomeKind::lost, OutcomeKind::cancelled});
}

TEST_CASE_METHOD(LeasedHost, "N4: a host frozen after a commit starts its calls only on renewal") {
  const bool is_frozen_in_start = GENERATE(false, true);
  is_frozen_in_start ? void(frozen_while_arming = 5s) : clock.pass(5s);

  start(1);
  start(2);
  guard.stop(call(2), engine::StopCause::cancel);
  guard.renew(began);  // a late answer to an old heartbeat

  CHECK(calls.started == 0);
  CHECK(calls.outcomes == std::vector{OutcomeKind::not_started});
  guard.renew(began + 4s);
  CHECK(calls.started == 1);
  CHECK(kill_at == began + 11s);
}

TEST_CASE_METHOD(LeasedHost, "a question waits for the database until its call is to stop") {
  start(1);
  calls.failures = 1;
  CHECK_NOTHROW(guard.answer({call(1)}, plugin::TellRecords{}));

  calls.failures = 1;
  guard.stop(call(1), engine::StopCause::cancel);
  CHECK_THROWS_AS(guard.answer({call(1)}, plugin::TellRecords{}), storage::StoreError);
}

TEST_CASE_METHOD(LeasedHost, "N3: a host stops beating while it hangs and stops calls if fenced") {
  tests::FakeHosts hosts;
  DatabaseClock database_clock(clock);
  engine::Duration stuck_for = 59s;
  std::string fenced;
  Heartbeat heartbeat({hosts, database_clock, guard, [&] { return stuck_for; },
                       [&](const std::string& message) { fenced = message; },
                       [](const LogLine&) {}});
  start(1);

  clock.pass(1s);
  heartbeat.beat({1});
  stuck_for = 60s;
  clock.pass(1s);
  heartbeat.beat({1});
  CHECK(hosts.record.copy().beats == 1);
  CHECK(kill_at == began + 8s);

  stuck_for = 0s;
  hosts.record.change([](auto& all) { all.failure = storage::StoreError::Kind::fenced; });
  heartbeat.beat({1});
  CHECK(fenced == "planted");
  CHECK(calls.stopped == 1);
}

TEST_CASE("N3: a host is overdue after its own lease of unbroken watching") {
  HostWatch watch;
  std::vector<storage::HostLine> hosts{{.epoch = {7}, .identity = {.lease = 6s}, .beat = 3}};
  engine::SteadyPoint now{1h};
  const auto watch_for = [&](int seconds) {
    for (watch.observe(hosts, now); seconds > 0; --seconds) watch.observe(hosts, now += 1s);
  };

  watch_for(5);
  ++hosts[0].beat;
  watch_for(5);
  CHECK(watch.overdue(now + 999ms).empty());
  CHECK(watch.overdue(now + 1s) == std::vector<HostWatch::Silent>{{{7}, 4}});

  now += 2001ms;
  CHECK(watch.overdue(now).empty());
  watch_for(5);
  CHECK(watch.overdue(now).empty());
  CHECK(watch.overdue(now + 1s).size() == 1);
}

TEST_CASE("N11: the database's clock does not jitter and goes back only by a leap") {
  tests::ManualClock local;
  DatabaseClock clock(local);
  engine::Duration ahead = 1h;
  const auto read = [&](engine::Duration there, engine::Duration back) {
    const engine::SteadyPoint asked_at = local.steady();
    local.pass(there);
    const engine::TimePoint shown = local.now().wall + ahead;
    local.pass(back);
    clock.adjust(shown, asked_at);
    return clock.now().wall - local.now().wall;
  };

  CHECK(read(1ms, 0ms) == 1h);
  CHECK(read(1ms, 900ms) == 1h);
  CHECK(read(900ms, 1ms) == 1h);
  CHECK_THAT(clock.trouble(), Catch::Contains("3600 s behind"));

  ahead -= 500ms;
  CHECK(read(0ms, 0ms) == 1h);
  local.pass(1s);
  CHECK(read(0ms, 0ms) == 1h - 100ms);
  local.pass(1min);
  CHECK(read(0ms, 0ms) == ahead);

  ahead = 0s;
  CHECK(read(0ms, 0ms) == 0s);
  CHECK(clock.trouble().empty());
}

}  // namespace
}  // namespace stepd::cluster
