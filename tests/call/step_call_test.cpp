#include "host/core/call/step_call.hpp"

#include <poll.h>

#include <atomic>
#include <catch2/catch.hpp>
#include <functional>
#include <thread>

#include "host/core/call/borrowed.hpp"
#include "host/core/call/current_call.hpp"
#include "model/large_value.hpp"
#include "tests/call/rehearsal.hpp"

using namespace stepd;
using namespace stepd::plugin;
using engine::OutcomeKind;
using engine::Phase;
using std::chrono::milliseconds;

namespace {

stepd_error error_saying(std::string_view code, std::string_view message) {
  return {sizeof(stepd_error), 0, lend(code), lend(message), {}, -1, 0, 0};
}

bool is_readable(int descriptor) {
  pollfd watched{descriptor, POLLIN, 0};
  return ::poll(&watched, 1, 0) == 1;
}

}  // namespace

TEST_CASE("an answer is taken by what it means in its phase") {
  using Kind = OutcomeKind;
  constexpr Kind bad = Kind::bad_answer;
  struct Row {
    stepd_outcome answer;
    Kind execute;
    Kind probe;
    Kind compensate;
  };
  const std::vector<Row> rows{
      {STEPD_SUCCEEDED, Kind::succeeded, Kind::succeeded, Kind::succeeded},
      {STEPD_RETRY, Kind::retry, Kind::retry, Kind::retry},
      {STEPD_REFUSED, Kind::refused, bad, Kind::refused},
      {STEPD_FAILED, Kind::failed, bad, Kind::failed},
      {STEPD_SUSPENDED, Kind::suspended, Kind::suspended, Kind::suspended},
      {STEPD_EFFECT_UNKNOWN, Kind::effect_unknown, Kind::effect_unknown, Kind::effect_unknown},
      {STEPD_CANCELLED, Kind::cancelled, Kind::cancelled, Kind::cancelled},
      {STEPD_NO_EFFECT, bad, Kind::no_effect, bad},
      {8, bad, bad, bad},
      {-1, bad, bad, bad},
      {INT32_MIN, bad, bad, bad},
  };

  for (const Row& row : rows) {
    for (const auto& [phase, expected] :
         {std::pair{Phase::execute, row.execute}, std::pair{Phase::probe, row.probe},
          std::pair{Phase::compensate, row.compensate}}) {
      Rehearsal rehearsal;
      rehearsal.request.phase = phase;
      const auto outcome = rehearsal.run([&row](stepd_context* context) {
        context->host->suspend_for(context, 10);
        return row.answer;
      });
      INFO(row.answer << " in phase " << static_cast<int>(phase));
      CHECK(outcome.kind == expected);
      if (outcome.kind != bad) continue;
      CHECK_THAT(outcome.error.message,
                 Catch::Contains("test.step answered " + std::to_string(row.answer)));
    }
  }
}

TEST_CASE("a call that suspends without asking for a wait has answered badly") {
  const auto outcome = Rehearsal{}.run([](stepd_context*) { return STEPD_SUSPENDED; });

  CHECK(outcome.kind == OutcomeKind::bad_answer);
  CHECK_THAT(outcome.error.message, Catch::Contains("suspend functions"));
}

TEST_CASE("T1: of several waits the first to end counts and a span stays a span") {
  const engine::TimePoint now = KeptPorts::start().wall;
  const std::int64_t later = 1'700'000'005'000;

  const auto spanned = Rehearsal{}.run([later](stepd_context* context) {
    CHECK(context->host->suspend_until(context, later) == STEPD_OK);
    CHECK(context->host->suspend_for(context, 1500) == STEPD_OK);
    return STEPD_SUSPENDED;
  });
  CHECK(spanned.wait->due == engine::Due{now + milliseconds(1500), milliseconds(1500)});

  const auto dated = Rehearsal{}.run([later](stepd_context* context) {
    CHECK(context->host->suspend_until(context, later) == STEPD_OK);
    CHECK(context->host->suspend_until(context, INT64_MAX) == STEPD_INVALID);
    return STEPD_SUSPENDED;
  });
  CHECK(dated.wait->due == engine::Due{now + milliseconds(5000), {}});
}

TEST_CASE("a phase that the loaded build does not offer parks the step") {
  KeptPorts ports;
  StepModule step;
  step.type.name = "test.step";
  step.type.plugin = "test.plugin 1.0.0";
  const engine::CallRequest request{.phase = Phase::probe};

  const auto outcome = run_call(step, request, ports, {});

  CHECK(outcome.kind == OutcomeKind::bad_answer);
  CHECK_THAT(outcome.error.message,
             Catch::Contains("test.step of test.plugin 1.0.0 offers no probe"));
}

TEST_CASE("A10: an output that cannot be recorded turns success into a bad answer") {
  struct Row {
    std::string output;
    stepd_status status;
    const char* code;
  };
  const std::vector<Row> rows{
      {"", STEPD_INVALID, "bad_output"},
      {"{", STEPD_INVALID, "bad_output"},
      {"1 2", STEPD_INVALID, "bad_output"},
      {R"({"a":1,"a":2})", STEPD_INVALID, "bad_output"},
      {"nan", STEPD_INVALID, "bad_output"},
      {"1e999", STEPD_INVALID, "bad_output"},
      {R"({"order":98765432109876543210})", STEPD_INVALID, "bad_output"},
      {"\"\xFF\"", STEPD_INVALID, "bad_output"},
      {std::string(50, '[') + std::string(50, ']'), STEPD_INVALID, "bad_output"},
      {"\"" + std::string(200, 'x') + "\"", STEPD_TOO_BIG, "output_too_large"},
  };

  for (const Row& row : rows) {
    Rehearsal rehearsal;
    rehearsal.limits.output_bytes_max = 150;
    rehearsal.limits.json_depth_max = 20;
    const auto outcome = rehearsal.run([&row](stepd_context* context) {
      CHECK(context->host->set_output(context, lend("1")) == STEPD_OK);
      CHECK(context->host->set_output(context, lend(row.output)) == row.status);
      return STEPD_SUCCEEDED;
    });
    INFO(row.output);
    CHECK(outcome.kind == OutcomeKind::bad_answer);
    CHECK(outcome.error.code == row.code);
    CHECK_THAT(outcome.error.message, Catch::StartsWith("test.step succeeded but has an output"));
  }
}

TEST_CASE("A10: what a step says of its bad answer is kept behind what is wrong with it") {
  const stepd_outcome answer = GENERATE(STEPD_SUCCEEDED, STEPD_NO_EFFECT, STEPD_SUSPENDED);
  const auto outcome = Rehearsal{}.run([answer](stepd_context* context) {
    const auto error = error_saying("bad_output", "/cents: is no number");
    CHECK(context->host->set_error(context, &error) == STEPD_OK);
    static_cast<void>(context->host->set_output(context, lend("")));
    return answer;
  });

  CHECK(outcome.kind == OutcomeKind::bad_answer);
  CHECK_THAT(outcome.error.message, Catch::StartsWith("test.step ") &&
                                        Catch::EndsWith(" (the step says: /cents: is no number)"));
}

TEST_CASE("the last output counts and a step may have none") {
  const auto mended = Rehearsal{}.run([](stepd_context* context) {
    static_cast<void>(context->host->set_output(context, lend("{")));
    CHECK(context->host->set_output(context, lend("{\"a\":[1.5,null]}")) == STEPD_OK);
    return STEPD_SUCCEEDED;
  });
  CHECK(mended.output.view() == "{\"a\":[1.5,null]}");

  CHECK(Rehearsal{}.run([](stepd_context*) { return STEPD_SUCCEEDED; }).output.empty());
}

TEST_CASE("a compensation has no output") {
  Rehearsal rehearsal;
  rehearsal.request.phase = Phase::compensate;

  const auto outcome = rehearsal.run([](stepd_context* context) {
    CHECK(context->host->set_output(context, lend("1")) == STEPD_INVALID);
    return STEPD_SUCCEEDED;
  });

  CHECK(outcome.kind == OutcomeKind::succeeded);
  CHECK(outcome.output.empty());
}

TEST_CASE("an error is copied and its words are made fit to be stored") {
  const auto outcome = Rehearsal{}.run([](stepd_context* context) {
    std::string message = "caf\xE9 closed";
    stepd_error error = error_saying("closed", message);
    error.details_json = lend("{\"until\":9}");
    error.retry_after_ms = 2500;
    CHECK(context->host->set_error(context, &error) == STEPD_OK);
    message.assign(message.size(), '?');
    return STEPD_RETRY;
  });

  CHECK(outcome.error.code == "closed");
  CHECK(outcome.error.message == "caf\xEF\xBF\xBD closed");
  CHECK(outcome.error.details.view() == "{\"until\":9}");
  CHECK(outcome.retry_after == engine::Duration(milliseconds(2500)));
}

TEST_CASE("B7: no_effect counts for a retry whose last error has it") {
  const auto no_effect = [](stepd_outcome answer, std::uint32_t size, const stepd_error* next) {
    const auto outcome = Rehearsal{}.run([&](stepd_context* context) {
      stepd_error error = error_saying("busy", "later");
      error.struct_size = size;
      error.no_effect = 1;
      CHECK(context->host->set_error(context, &error) == STEPD_OK);
      if (next != nullptr) static_cast<void>(context->host->set_error(context, next));
      return answer;
    });
    return outcome.no_effect;
  };
  stepd_error malformed = error_saying("torn", "half of it is written");
  malformed.details_json = lend("[]");

  CHECK(no_effect(STEPD_RETRY, sizeof(stepd_error), nullptr));
  CHECK_FALSE(no_effect(STEPD_FAILED, sizeof(stepd_error), nullptr));
  CHECK_FALSE(no_effect(STEPD_RETRY, offsetof(stepd_error, no_effect), nullptr));
  CHECK_FALSE(no_effect(STEPD_RETRY, sizeof(stepd_error), &malformed));
}

TEST_CASE("an error that is malformed changes nothing") {
  const auto outcome = Rehearsal{}.run([](stepd_context* context) {
    const auto* host = context->host;
    const stepd_error good = error_saying("first", "stays");
    CHECK(host->set_error(context, &good) == STEPD_OK);
    stepd_error bad = good;
    bad.details_json = lend("[]");
    CHECK(host->set_error(context, &bad) == STEPD_INVALID);
    bad = good;
    bad.message = {nullptr, 3};
    CHECK(host->set_error(context, &bad) == STEPD_INVALID);
    bad = good;
    bad.struct_size = 8;
    CHECK(host->set_error(context, &bad) == STEPD_INVALID);
    CHECK(host->set_error(context, nullptr) == STEPD_INVALID);
    return STEPD_FAILED;
  });

  CHECK(outcome.error == engine::Error{"first", "stays", {}});
  CHECK_FALSE(outcome.retry_after);
}

TEST_CASE("an error struct that ends earlier has no delay and one without a code gets one") {
  const auto outcome = Rehearsal{}.run([](stepd_context* context) {
    stepd_error error = error_saying("", "said");
    error.struct_size = offsetof(stepd_error, details_json);
    error.retry_after_ms = 5;
    CHECK(context->host->set_error(context, &error) == STEPD_OK);
    return STEPD_RETRY;
  });

  CHECK(outcome.error == engine::Error{"error", "said", {}});
  CHECK_FALSE(outcome.retry_after);
}

TEST_CASE("A6: the key of a phase and the key of execute are told") {
  Rehearsal rehearsal;
  rehearsal.request.phase = Phase::compensate;
  rehearsal.request.store = {0xab};
  rehearsal.request.own_output = text::JsonText("\"r-1\"");

  const auto outcome = rehearsal.run([&rehearsal](stepd_context* context) {
    const stepd_call* call = context->host->call(context);
    const std::string job = engine::to_text(rehearsal.request.id.job);
    CHECK(view(call->idempotency_key) == job + "~00000000000000ab/s/compensate");
    CHECK(view(call->execute_key) == job + "~00000000000000ab/s/execute");
    CHECK(view(call->job_id) == job);
    CHECK(context->host->call(context) == call);
    stepd_str output{};
    CHECK(context->host->own_output(context, &output) == STEPD_OK);
    CHECK(view(output) == "\"r-1\"");
    return STEPD_SUCCEEDED;
  });

  CHECK(outcome.kind == OutcomeKind::succeeded);
}

TEST_CASE("Z5: a call asks once for an earlier output that has parts") {
  Rehearsal rehearsal;
  const std::string part = engine::to_json({.digest = std::string(engine::digest_bytes, 'd')});
  rehearsal.request.earlier_outputs = {{"large", text::JsonText('[' + part + ']')},
                                       {"small", text::JsonText("1")}};
  rehearsal.ports.whole_output = text::JsonText(R"(["whole"])");

  static_cast<void>(rehearsal.run([](stepd_context* context) {
    stepd_str first{};
    stepd_str other{};
    CHECK(context->host->output_of(context, lend("large"), &first) == STEPD_OK);
    CHECK(context->host->output_of(context, lend("large"), &other) == STEPD_OK);
    CHECK(context->host->output_of(context, lend("small"), &other) == STEPD_OK);
    CHECK(view(first) == R"(["whole"])");
    CHECK(view(other) == "1");
    return STEPD_SUCCEEDED;
  }));

  CHECK(rehearsal.ports.heard == std::vector<std::string>{"output of large"});
}

TEST_CASE("Z7: an output may be larger than a checkpoint or an event or an error's details") {
  const std::string large = R"({"x":")" + std::string(1U << 20U, 'x') + R"("})";

  const auto outcome = Rehearsal().run([&large](stepd_context* context) {
    const stepd_host_calls& host = *context->host;
    stepd_error error{};
    error.struct_size = sizeof error;
    error.details_json = lend(large);
    CHECK(host.checkpoint_with_answer(context, lend(large)) == STEPD_TOO_BIG);
    CHECK(host.send_event(context, lend("id"), lend("key"), lend(large)) == STEPD_TOO_BIG);
    CHECK(host.set_error(context, &error) == STEPD_TOO_BIG);
    CHECK(host.set_output(context, lend(large)) == STEPD_OK);
    return STEPD_SUCCEEDED;
  });

  CHECK(outcome.output.view().size() == large.size());
}

TEST_CASE("A5: the time left is the nearer of time-out and deadline") {
  const auto left = [](Rehearsal& rehearsal) {
    std::int64_t answer = 0;
    static_cast<void>(rehearsal.run([&](stepd_context* context) {
      rehearsal.ports.time.steady += milliseconds(400);
      rehearsal.ports.time.wall += milliseconds(400);
      answer = context->host->time_left_ms(context);
      return STEPD_SUCCEEDED;
    }));
    return answer;
  };
  Rehearsal without;
  CHECK(left(without) == INT64_MAX);
  Rehearsal timed;
  timed.request.timeout = milliseconds(1000);
  CHECK(left(timed) == 600);
  Rehearsal nearer;
  nearer.request.timeout = milliseconds(1000);
  nearer.request.deadline = KeptPorts::start().wall + milliseconds(500);
  CHECK(left(nearer) == 100);
  Rehearsal over;
  over.request.timeout = milliseconds(300);
  CHECK(left(over) == 0);
}

TEST_CASE("a stop wakes a sleeping call and makes its file readable") {
  Rehearsal rehearsal;
  std::jthread stopper;

  const auto outcome = rehearsal.run([&](stepd_context* context) {
    const auto* host = context->host;
    const int descriptor = host->stop_fd(context);
    CHECK(host->stop_fd(context) == descriptor);
    CHECK_FALSE(is_readable(descriptor));
    CHECK(host->stop_requested(context) == 0);
    stopper = std::jthread([&rehearsal] { rehearsal.stop.request_stop(); });
    CHECK(host->sleep_ms(context, 3'600'000) == STEPD_STOPPED);
    CHECK(host->stop_requested(context) == 1);
    CHECK(is_readable(descriptor));
    CHECK(host->sleep_ms(context, 3'600'000) == STEPD_STOPPED);
    return STEPD_CANCELLED;
  });

  CHECK(outcome.kind == OutcomeKind::cancelled);
}

TEST_CASE("a call that is stopped before it looks finds its file readable") {
  Rehearsal rehearsal;
  rehearsal.stop.request_stop();

  static_cast<void>(rehearsal.run([](stepd_context* context) {
    CHECK(is_readable(context->host->stop_fd(context)));
    return STEPD_CANCELLED;
  }));
}

TEST_CASE("a sleep ends when its time is over") {
  static_cast<void>(Rehearsal{}.run([](stepd_context* context) {
    CHECK(context->host->sleep_ms(context, 1) == STEPD_OK);
    CHECK(context->host->sleep_ms(context, -1) == STEPD_INVALID);
    return STEPD_SUCCEEDED;
  }));
}

TEST_CASE("host functions may be called from many threads at once") {
  Rehearsal rehearsal;
  std::atomic<int> first{0};

  const auto outcome = rehearsal.run([&first](stepd_context* context) {
    std::vector<std::jthread> threads;
    for (int number = 0; number < 4; ++number) {
      threads.emplace_back([context, &first, number] {
        const auto* host = context->host;
        for (int round = 0; round < 50; ++round) {
          const std::string key = std::to_string(round);
          if (host->memo_save(context, lend(key), lend(std::to_string(number))) == STEPD_OK)
            ++first;
          stepd_str bytes{};
          if (host->memo_load(context, STEPD_PHASE_EXECUTE, lend(key), &bytes) != STEPD_OK) return;
          host->set_output(context, bytes);
          host->heartbeat(context);
          host->call(context);
          host->stop_fd(context);
          host->checkpoint_save(context, bytes);
        }
      });
    }
    threads.clear();
    return STEPD_SUCCEEDED;
  });

  CHECK(outcome.kind == OutcomeKind::succeeded);
  CHECK(first == 50);
}

TEST_CASE("A7: the thread that runs a call knows which one") {
  CHECK(current_call() == nullptr);
  static_cast<void>(Rehearsal{}.run([](stepd_context*) {
    const CurrentCall* here = current_call();
    CHECK((here != nullptr && here->id == engine::CallId{{12345}, 1}));
    CHECK((here != nullptr && std::string_view(here->step_type) == "test.step"));
    CHECK((here != nullptr && here->module.value == 77));
    std::jthread([] { CHECK(current_call() == nullptr); }).join();
    return STEPD_SUCCEEDED;
  }));
  CHECK(current_call() == nullptr);
  static_cast<void>(Rehearsal{}.run([](stepd_context*) -> stepd_outcome { throw 1; }));
  CHECK(current_call() == nullptr);
}

TEST_CASE("what a call says is led on in readable form") {
  Rehearsal rehearsal;

  static_cast<void>(rehearsal.run([](stepd_context* context) {
    const auto* host = context->host;
    host->log(context, 99, lend("a\xFF"), lend("no object"));
    host->log(context, STEPD_LOG_WARNING, lend("b"), lend("{\"c\":1}"));
    CHECK(host->progress(context, 1000, lend("all")) == STEPD_OK);
    CHECK(host->progress(context, 0, {nullptr, 1}) == STEPD_INVALID);
    return STEPD_SUCCEEDED;
  }));

  CHECK(rehearsal.ports.heard ==
        std::vector<std::string>{"log 3 a\xEF\xBF\xBD ", "log 2 b {\"c\":1}", "progress 1000 all"});
}
