#include <atomic>
#include <catch2/catch.hpp>
#include <latch>
#include <thread>

#include "host/core/call/borrowed.hpp"
#include "host/core/call/call_context.hpp"
#include "host/core/call/call_stop.hpp"
#include "tests/call/rehearsal.hpp"

/// What becomes of code that goes on when its call is over.

using namespace stepd;
using namespace stepd::plugin;
using engine::OutcomeKind;

TEST_CASE("a host function that outlives the callback is waited for and its call is over") {
  /// Holds the thread that gives a sign of life until it is let go.
  class HoldingPorts final : public CallPorts {
   public:
    HostAnswer answer(CallQuestion question) override { return answered_by(EmptyHost(), question); }
    void heartbeat() override {
      inside.count_down();
      let_go.wait();
      over = true;
    }
    void progress(std::uint32_t, std::string) override {}
    void log(std::int32_t, std::string_view, std::string_view) override {}
    engine::Now now() override { return {}; }

    std::latch inside{1};
    std::latch let_go{1};
    std::atomic<bool> over{false};
  };
  HoldingPorts ports;
  std::jthread stray;
  std::jthread releaser;
  Body body = [&](stepd_context* context) {
    stray = std::jthread([context] { context->host->heartbeat(context); });
    ports.inside.wait();
    releaser = std::jthread([&ports] { ports.let_go.count_down(); });
    return STEPD_SUCCEEDED;
  };
  StepModule step;
  step.type.name = "test.step";
  step.self = &body;
  step.execute = run_body;

  const auto outcome = run_call(step, {}, ports, {});

  CHECK(outcome.kind == OutcomeKind::succeeded);
  CHECK(ports.over);
}

TEST_CASE("the end of a call wakes whoever sleeps in it") {
  CallStop stop{std::stop_token{}};
  std::atomic<bool> woken{false};
  std::jthread sleeper([&] { woken = stop.wait_for(std::chrono::hours(1)); });

  stop.release();

  sleeper.join();
  CHECK(woken);
}

TEST_CASE("whoever keeps a context is fenced when the call is over and the context gone") {
  const StepModule step;
  const engine::CallRequest request;
  const engine::Limits limits;
  KeptPorts ports;
  stepd_context* context = nullptr;
  {
    CallContext call(step, request, ports, {}, limits);
    context = call.handle();
  }

  const stepd_host_calls& host = *context->host;
  const stepd_error error{sizeof(stepd_error), 0, lend("late"), lend("late"), {}, -1, 0, 0};
  stepd_str bytes{};
  CHECK(host.set_output(context, lend("1")) == STEPD_FENCED);
  CHECK(host.set_error(context, &error) == STEPD_FENCED);
  CHECK(host.suspend_for(context, 5) == STEPD_FENCED);
  CHECK(host.suspend_until(context, 5) == STEPD_FENCED);
  CHECK(host.memo_save(context, lend("k"), lend("v")) == STEPD_FENCED);
  CHECK(host.memo_load(context, STEPD_PHASE_EXECUTE, lend("k"), &bytes) == STEPD_FENCED);
  CHECK(host.checkpoint_save(context, lend("v")) == STEPD_FENCED);
  CHECK(host.heartbeat(context) == STEPD_FENCED);
  CHECK(host.progress(context, 1, lend("n")) == STEPD_FENCED);
  CHECK(host.sleep_ms(context, 3'600'000) == STEPD_FENCED);
  CHECK(host.stop_fd(context) == -1);
  CHECK(host.time_left_ms(context) == 0);
  CHECK(host.stop_requested(context) == 1);
  CHECK(host.args_json(context).ptr == nullptr);
  CHECK(host.call(context)->job_id.ptr == nullptr);
  CHECK(host.own_output(context, &bytes) == STEPD_FENCED);
  host.log(context, STEPD_LOG_INFO, lend("late"), {});
  CHECK(ports.heard.empty());
  CHECK(ports.kept.empty());
}

TEST_CASE("a kept context does not become that of a call soon after") {
  stepd_context* kept = nullptr;
  static_cast<void>(Rehearsal{}.run([&kept](stepd_context* context) {
    kept = context;
    return STEPD_SUCCEEDED;
  }));
  for (int time = 0; time < 1000; ++time) {
    const auto outcome = Rehearsal{}.run([kept](stepd_context* context) {
      CHECK(kept->host->set_output(kept, lend("1")) == STEPD_FENCED);
      CHECK(context->host->set_output(context, lend("2")) == STEPD_OK);
      return STEPD_SUCCEEDED;
    });
    CHECK(outcome.output.view() == "2");
  }
}
