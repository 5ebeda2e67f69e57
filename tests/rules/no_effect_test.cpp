#include <catch2/catch.hpp>

#include "tests/support/course.hpp"

using namespace stepd::testing;

namespace {

StepSketch reading(StepSketch sketch, ReadOnly when = {}) {
  sketch.read_only = std::move(when);
  return sketch;
}

Outcome retry_without_effect() {
  Outcome outcome = ends(OutcomeKind::retry);
  outcome.no_effect = true;
  return outcome;
}

}  // namespace

TEST_CASE("B7: no unsuccessful call of a read-only step leaves an effect", "[engine]") {
  Course course({reading(plain("a"))});
  course.call("a");

  SECTION("it reports") {
    course.end("a",
               GENERATE(ends(OutcomeKind::retry), ends(OutcomeKind::failed),
                        ends(OutcomeKind::effect_unknown), ends(OutcomeKind::crashed),
                        ends(OutcomeKind::interrupted), ends(OutcomeKind::bad_answer), sleeps(1s)));
  }
  SECTION("it times out") { course.overrun("a").end("a", ends(OutcomeKind::cancelled)); }
  SECTION("it is lost") { course.lose_host(); }
  SECTION("its record is refused") { course.take(RecordRefused{}); }

  CHECK(course.state("a").effect == Effect::none);
  CHECK(course.recovered() == course.job);
}

TEST_CASE("B7: a read-only step is neither probed nor parked nor compensated", "[engine]") {
  StepSketch sketch = reading(saga("a", 2));
  sketch.probe = GENERATE(false, true);
  sketch.not_repeatable = true;
  Course course({sketch});

  course.run("a", ends(OutcomeKind::effect_unknown)).wake("a");
  CHECK(course.step("a") == "ready, none, 1");
  course.run("a", ends(OutcomeKind::effect_unknown));

  CHECK(course.settled() == "failed");
}

TEST_CASE("B7: the resolved argument decides whether a step only reads", "[engine]") {
  const auto [args, effect] = GENERATE(
      table<std::string, Effect>({{R"({"method":"GET"})", Effect::none},
                                  {R"({"method":"HE\u0041D"})", Effect::none},
                                  {R"({"method":{"$ref":"/steps/a/output/x"}})", Effect::none},
                                  {R"({"method":{"$ref":"/steps/a/output/y"}})", Effect::possible},
                                  {R"({"method":"get"})", Effect::possible},
                                  {R"({"method":["GET"]})", Effect::possible},
                                  {R"({"json":{"method":"GET"}})", Effect::possible}}));
  StepSketch request = reading(plain("b"), {"method", {"GET", "HEAD"}});
  request.args = args;
  Course course({plain("a"), request});

  course.run("a", ok(R"({"x":"GET","y":"POST"})")).call("b").lose_host();

  INFO(args);
  CHECK(course.state("b").effect == effect);
}

TEST_CASE("B7: read-only is ignored for a pivot", "[engine]") {
  StepSketch pivot = reading(plain("a"));
  pivot.pivot = true;
  Course course({pivot});

  course.run("a", ends(OutcomeKind::failed));

  CHECK(course.step("a") == "parked, possible, 1");
}

TEST_CASE("B7: a message of a read-only step is an effect", "[engine]") {
  Course course({reading(plain("a"))});
  Outcome outcome = sleeps(1s);
  outcome.messages.emplace_back();

  course.run("a", outcome).wake("a").run("a", retry_without_effect());

  CHECK(course.step("a") == "retrying, possible, 1");
}

TEST_CASE("B7: a build that no longer declares read-only may leave an effect", "[engine]") {
  Course course({reading(plain("a"))});
  course.run("a", ends(OutcomeKind::retry)).wake("a");
  StepType& type = course.catalogue.types.at("type.a");
  const auto declared = std::exchange(type.read_only, std::nullopt);

  course.call("a");
  type.read_only = declared;
  course.lose_host();

  CHECK(course.step("a") == "retrying, possible, 1");
  CHECK(course.recovered() == course.job);
}

TEST_CASE("B7 J2: a declaration counts only if the step's snapshot has it", "[engine]") {
  StepSketch sketch = plain("a");
  sketch.known = GENERATE(true, false);
  Course course({sketch});
  const bool is_late = !sketch.known;
  if (is_late) {
    course.rows.clear();
    course.job = fresh(course.job.id, course.job.definition);
  }
  course.catalogue.types.at("type.a").read_only = ReadOnly{};

  course.verb({.kind = Verb::Kind::priority, .priority = 1}).run("a", ends(OutcomeKind::retry));

  CHECK(course.state("a").effect == (is_late ? Effect::none : Effect::possible));
  CHECK(course.recovered() == course.job);
}

TEST_CASE("B7: a retry without effect is charged and leaves nothing to undo", "[engine]") {
  StepSketch sketch = saga("a", 2);
  sketch.not_repeatable = true;
  sketch.pivot = GENERATE(false, true);
  Course course({sketch});

  course.run("a", retry_without_effect());
  CHECK(course.step("a") == "retrying, none, 1");
  course.wake("a").run("a", retry_without_effect());

  CHECK(course.settled() == "failed");
}

TEST_CASE("B7 C1: a retry without effect keeps what an earlier call may have done", "[engine]") {
  Course course({saga("a", 3)});
  course.call("a");
  SECTION("it failed") { course.end("a", ends(OutcomeKind::retry)); }
  SECTION("it was lost") { course.lose_host(); }
  SECTION("it suspended") { course.end("a", sleeps(1s)); }

  course.wake("a").run("a", retry_without_effect()).wake("a").run("a", ends(OutcomeKind::refused));

  CHECK(course.step("a") == "ready (compensate), possible, 0");
}

TEST_CASE("B7 A9: a probe's retry without effect says nothing about the step", "[engine]") {
  StepSketch sketch = saga("a", 3);
  sketch.probe = true;
  Course course({sketch});

  course.run("a", ends(OutcomeKind::effect_unknown)).wake("a").run("a", retry_without_effect());

  CHECK(course.step("a") == "retrying (probe), possible, 1");
}
