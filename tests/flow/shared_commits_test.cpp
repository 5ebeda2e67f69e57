#include <catch2/catch.hpp>
#include <map>
#include <string>

#include "host/core/flow/flow_step.hpp"
#include "host/core/rules/why.hpp"
#include "tests/flow/flow_run.hpp"
#include "tests/support/turn_by_turn.hpp"

/// In the other tests of this folder, each turn is committed before the next. Here the engine runs
/// ahead of the store, so that what it has assumed can be wrong.
namespace stepd::flow_tests {
namespace {

constexpr auto loop_of_three = R"({"steps":[{"id":"a","for_each":[1,2,3],"step":"plain"}]})";
constexpr auto loop_in_loop = R"({"steps":[{"id":"a","for_each":[1,2],"parallel":2,
    "steps":[{"id":"b","for_each":[1,2],"step":"plain"}]}]})";
constexpr auto loop_in_loop_of_one = R"({"steps":[{"id":"a","for_each":[1],
    "steps":[{"id":"b","for_each":[1],"step":"plain"}]}]})";

/// Leaves an instance that has just begun to wait for the event "say".
void start_lingering_instance(testing::TurnByTurn& host) {
  engine::Catalogue types;
  types.types["wait.event"] = {.name = "wait.event"};
  host.turn(engine::CatalogueChanged{std::make_shared<const engine::Catalogue>(types)});
  engine::JobDefinition job =
      *accepted(R"({"steps":[{"id":"a","for_each":[1],"step":"wait.event"}]})", {});
  job.message = engine::MessageLink{.id = "first", .is_function_instance = true};
  host.submit(std::make_shared<const engine::JobDefinition>(job));
  host.settle();
  const engine::Limits limits;
  const engine::CallRequest loop = host.started.at(0);
  host.end_call(loop.id, flow::run_flow({loop, host.reader(), limits, host.now.wall}));
  host.settle();
  host.end_call(host.started.at(1).id, testing::awaits("say"));
  host.settle();
}

class SteppedLoop {
 public:
  explicit SteppedLoop(const std::string& json, std::size_t slots = 64) {
    host.calls_max = slots;
    host.restart();
    host.turn(
        engine::CatalogueChanged{std::make_shared<const engine::Catalogue>(scripted_types())});
    job = host.submit(accepted(json, {}));
  }

  [[nodiscard]] bool has_call() const { return ended_ < host.started.size(); }
  [[nodiscard]] engine::JobId next_caller() const { return host.started.at(ended_).id.job; }

  /// Ends the oldest call. What follows from that is not committed yet.
  void end_call() {
    const engine::CallRequest call = host.started.at(ended_++);
    CHECK(host.on_disk(call.id.job).calls >= call.id.number);
    const engine::Limits limits;
    const engine::Outcome outcome =
        call.flow_job ? flow::run_flow({call, host.reader(), limits, host.now.wall})
                      : testing::ok();
    if (!call.flow_job) ++calls_by_key[idempotency_key(call, call.phase)];
    host.turn(engine::CallReported{call.id, outcome, std::chrono::seconds(1)});
  }

  void run(int calls = 1000) {
    for (host.settle(); calls > 0 && has_call(); --calls) {
      end_call();
      host.settle();
    }
  }

  void ask(engine::JobId of, engine::Verb::Kind kind) {
    host.ask(of, {.kind = kind, .request_id = std::to_string(++requests_)});
  }
  [[nodiscard]] engine::JobWord state() { return word_of(host.on_disk(job)); }

  testing::TurnByTurn host{{testing::plain("unused")}};
  engine::JobId job{};
  std::map<std::string, int> calls_by_key{};

 private:
  std::size_t ended_ = 0;
  int requests_ = 0;
};

TEST_CASE("B9: a loop of three takes eight commits and no claim with a single slot") {
  SteppedLoop loop(loop_of_three, 1);
  const std::size_t claims = loop.host.claims;

  loop.run();

  CHECK(loop.state() == engine::JobWord::succeeded);
  CHECK(loop.host.store.commits() == 8);
  CHECK(loop.host.claims == claims);
  REQUIRE(loop.host.started.back().flow_records);
  CHECK(loop.host.started.back().flow_records->children.size() == 3);
}

TEST_CASE("B9: a parent is set aside in the same commit as its last body") {
  SteppedLoop loop(loop_in_loop_of_one);
  loop.run(2);
  const engine::CallId wait = loop.host.started.at(2).id;
  const std::uint64_t commits = loop.host.store.commits();

  loop.host.end_call(wait, testing::awaits("approval"));
  loop.host.settle();

  CHECK(loop.host.load().jobs == 0);
  CHECK(loop.host.store.commits() == commits + 1);
  const auto stored = loop.host.reader().find(loop.job);
  CHECK((stored && stored->head.word == engine::JobWord::waiting));
}

TEST_CASE("I9: a busy instance takes an event that comes soon without a claim") {
  const auto pause = GENERATE(std::chrono::milliseconds(49), std::chrono::milliseconds(51));
  testing::TurnByTurn host{{testing::plain("unused")}};
  start_lingering_instance(host);

  host.pass(pause);
  const std::size_t claims = host.claims;
  const std::size_t in_memory = host.load().jobs;
  host.send("second", "say");
  host.settle();

  const bool is_soon = pause < std::chrono::milliseconds(50);
  CHECK(in_memory == (is_soon ? 2 : 0));
  CHECK((host.claims == claims) == is_soon);
  CHECK(host.started.size() == 3);
}

TEST_CASE("I9: the engine sleeps while the end of a lingering wait awaits a slow commit") {
  testing::TurnByTurn host{{testing::plain("unused")}};
  start_lingering_instance(host);
  host.send("second", "say");
  host.settle();
  host.end_call(host.started.at(2).id, {});

  host.skip(std::chrono::milliseconds(60));
  host.turn();

  CHECK(host.wake_at().value_or(engine::SteadyPoint::max()) > host.now.steady);
}

TEST_CASE("B9 B1: a new body is not called if a pause or a cancel above it is on its way") {
  const auto verb = GENERATE(engine::Verb::Kind::pause, engine::Verb::Kind::cancel);
  const bool pauses = verb == engine::Verb::Kind::pause;
  SteppedLoop loop(loop_in_loop);
  loop.run(1);

  loop.ask(loop.job, verb);
  loop.end_call();
  loop.run();

  CHECK(loop.calls_by_key.empty());
  if (pauses) loop.ask(loop.job, engine::Verb::Kind::resume);
  loop.run();
  CHECK(loop.state() == (pauses ? engine::JobWord::succeeded : engine::JobWord::cancelled));
  CHECK(loop.calls_by_key.size() == (pauses ? 4 : 0));
  CHECK(loop.host.load().calls == 0);
}

TEST_CASE("B9 D1: no call follows from an outcome that the store has refused") {
  const int calls_before = GENERATE(range(0, 12));
  CAPTURE(calls_before);
  SteppedLoop loop(loop_in_loop);
  loop.run(calls_before);
  const engine::JobId refused = loop.next_caller();
  const std::size_t started = loop.host.started.size();

  loop.host.store.refuse(refused);
  loop.end_call();
  loop.host.commit();
  loop.host.store.take_again(refused);
  loop.host.settle();

  CHECK(loop.host.started.size() == started);
  CHECK(loop.host.step_on_disk(refused, 0) == "parked");
  loop.ask(refused, engine::Verb::Kind::retry);
  loop.run();
  CHECK(loop.state() == engine::JobWord::succeeded);
  CHECK(loop.calls_by_key.size() == 4);
  CHECK(loop.host.load().jobs == 0);
  CHECK(loop.host.load().calls == 0);
}

TEST_CASE("B9 D1: a body's result stands although the store refuses its parent's next call") {
  SteppedLoop loop(loop_of_three);
  loop.run(1);

  loop.host.store.refuse(loop.job);
  loop.end_call();
  loop.host.commit();
  loop.host.store.take_again(loop.job);
  loop.host.settle();

  CHECK_FALSE(loop.has_call());
  loop.ask(loop.job, engine::Verb::Kind::retry);
  loop.run();
  CHECK(loop.state() == engine::JobWord::succeeded);
  CHECK(loop.calls_by_key.size() == 3);
  for (const auto& [key, calls] : loop.calls_by_key) CHECK(calls == 1);
}

}  // namespace
}  // namespace stepd::flow_tests
