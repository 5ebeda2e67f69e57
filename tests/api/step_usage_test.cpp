#include <catch2/catch.hpp>

#include "host/features/monitoring/recent_calls.hpp"
#include "tests/api/served.hpp"

using namespace stepd;
using namespace stepd::http::testing;
using namespace std::chrono_literals;
using engine::OutcomeKind;

namespace {

runtime::StepLoad busy() {
  runtime::StepCounters counters;
  runtime::StepCounter worker(counters);
  worker.begin("bank.transfer");
  worker.end(OutcomeKind::succeeded, {.waited = 3ms, .ran = 5us, .cpu = 4us, .memory_kib = 2048});
  worker.begin("bank.transfer");
  worker.end(OutcomeKind::timed_out, {.ran = 5us});
  worker.begin("bank.transfer");
  return {
      .type = "bank.transfer", .ready = 2, .in_calls = 4, .count = counters.lines().front().count};
}

}  // namespace

TEST_CASE("what calls use is told by step type with what runs and waits now") {
  Served served;
  served.host.script([](auto& script) { script.step_loads = {busy()}; });

  const auto type = served.get("/v1/step-types:usage").json().at("step_types").at(0);

  CHECK(type.at("type") == "bank.transfer");
  CHECK(type.at("running") == 1);
  CHECK(type.at("waiting") == 5);  // two that are ready, and three calls that have not begun
  CHECK(type.at("calls") == 2);
  CHECK(type.at("failed") == 1);
  CHECK(type.at("ended") == boost::json::object{{"succeeded", 1}, {"timed_out", 1}});
  CHECK(type.at("cpu_us") == 4);
  CHECK(type.at("cpu_unknown") == 1);
  CHECK(type.at("ran") == boost::json::array{{{"below_us", 6}, {"calls", 2}}});
  CHECK(type.at("memory_bytes") == 2048 * 1024);
}

TEST_CASE("a step type that was never called has used nothing") {
  Served served;
  served.host.script([](auto& script) { script.step_loads = {{.type = "demo.greet"}}; });

  const auto type = served.get("/v1/step-types:usage").json().at("step_types").at(0);

  CHECK(type.at("calls") == 0);
  CHECK(type.at("ended").as_object().empty());
  CHECK(type.at("ran").as_array().empty());
  CHECK(type.at("memory_bytes").is_null());
}

TEST_CASE("metrics tell what calls come to in the form of Prometheus") {
  Served served;
  served.host.add({"a"});
  served.host.script([](auto& script) { script.step_loads = {busy()}; });

  const Response response = served.get("/metrics");

  CHECK(response.fields.at("content-type") == "text/plain; version=0.0.4; charset=utf-8");
  const auto says = [&](const std::string& line) {
    INFO(response.body);
    CHECK(response.body.find("\n" + line + "\n") != std::string::npos);
  };
  says("# TYPE stepd_step_calls_total counter");
  says(R"(stepd_step_calls_total{type="bank.transfer",outcome="succeeded"} 1)");
  says(R"(stepd_step_calls_running{type="bank.transfer"} 1)");
  says(R"(stepd_step_call_duration_seconds_bucket{type="bank.transfer",le="0.000128"} 2)");
  says(R"(stepd_step_call_duration_seconds_bucket{type="bank.transfer",le="+Inf"} 2)");
  says(R"(stepd_step_call_duration_seconds_sum{type="bank.transfer"} 1e-05)");
  says(R"(stepd_step_wait_duration_seconds_bucket{type="bank.transfer",le="0.001024"} 0)");
  says(R"(stepd_step_wait_duration_seconds_bucket{type="bank.transfer",le="0.008192"} 1)");
}

TEST_CASE("calls of the last hour are told by the minute in which they ended") {
  runtime::StepCounters counters;
  runtime::StepCounter worker(counters);
  const auto end_one = [&](OutcomeKind kind) {
    worker.begin("bank.transfer");
    worker.end(kind, {});
  };
  const auto loads = [&]() -> std::vector<runtime::StepLoad> {
    return {{.type = "bank.transfer", .count = counters.lines().front().count}};
  };
  http::RecentCalls recent;

  end_one(OutcomeKind::succeeded);
  recent.note(engine::TimePoint(1min), loads());
  recent.note(engine::TimePoint(2min), loads());
  end_one(OutcomeKind::crashed);
  end_one(OutcomeKind::suspended);

  const auto minutes = recent.minutes(engine::TimePoint(3min), loads());
  REQUIRE(minutes.size() == 3);
  CHECK(minutes[0].types.at("bank.transfer").calls == 1);
  CHECK(minutes[0].types.at("bank.transfer").failed == 0);
  CHECK(minutes[1].types.empty());
  CHECK(minutes[2].types.at("bank.transfer").calls == 2);
  CHECK(minutes[2].types.at("bank.transfer").failed == 1);
  for (int more = 0; more < 60; ++more) recent.note(engine::TimePoint(1h), loads());
  CHECK(recent.minutes(engine::TimePoint(2h), loads()).size() == 61);
}

TEST_CASE("the journal tells what a call used and null for what is not known") {
  Served served;
  const auto id = served.host.add({"a"});
  served.host.append(
      id, {engine::CallStarted{.step = 0, .call = 1},
           engine::CallEnded{
               .step = 0, .call = 1, .used = {.waited = 2s, .ran = 1500us, .memory_kib = 8}},
           engine::CallEnded{.step = 0, .call = 2}});

  const auto rows = served.get("/v1/jobs/" + engine::to_text(id) + "/journal").json().at("rows");

  const auto entries = rows.as_array().back().at("entries").as_array();
  CHECK(entries.at(1).at("used") ==
        boost::json::object{
            {"waited", "2s"}, {"ran", "1500us"}, {"cpu", nullptr}, {"memory_bytes", 8192}});
  CHECK(entries.at(2).at("used").is_null());
}
