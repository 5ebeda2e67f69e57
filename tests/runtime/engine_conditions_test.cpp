#include <algorithm>
#include <catch2/catch.hpp>

#include "tests/support/turn_by_turn.hpp"

using namespace stepd::testing;

namespace {

/// Steps a, b, c and d, each with a condition that spends the budget of a turn. Only that of d
/// holds.
std::shared_ptr<const JobDefinition> costly_conditions(const TurnByTurn& host, bool in_parallel) {
  JobDefinition job = host.definition();
  job.args = JsonText(R"({"text":")" + std::string(ConditionBudget{}.left * 3 / 4, 'x') + "\"}");
  for (StepDefinition& step : job.steps) {
    step.condition = step.id == "d" ? "size(args.text) > 0" : "size(args.text) == 0";
    if (in_parallel) step.after.clear();
  }
  return std::make_shared<const JobDefinition>(std::move(job));
}

std::vector<StepSketch> four_steps() { return {plain("a"), plain("b"), plain("c"), plain("d")}; }

JobId accepted_id(const TurnByTurn& host, ReplyToken token) {
  return std::get<stepd::runtime::JobAccepted>(
             std::get<stepd::runtime::SubmitAnswer>(host.replies.at(token)))
      .id;
}

std::ptrdiff_t evaluated_steps(TurnByTurn& host, JobId job) {
  return std::ranges::count_if(host.on_disk(job).steps,
                               [](const StepState& step) { return step.choice.has_value(); });
}

}  // namespace

TEST_CASE("B8: costly conditions take a turn each and no step starts before its own", "[runtime]") {
  TurnByTurn host(four_steps());
  const ReplyToken token = host.offer(costly_conditions(host, GENERATE(false, true)));
  host.commit();
  const JobId job = accepted_id(host, token);

  for (int turns = 1; turns < 4; ++turns) {
    CHECK(evaluated_steps(host, job) == turns);
    CHECK(host.started.empty());
    CHECK(host.wake_at() == host.now.steady);
    host.turn();
    host.commit();
  }

  REQUIRE(host.started.size() == 1);
  CHECK(host.started[0].step == "d");
  host.settle();
  CHECK_FALSE(host.wake_at());
}

TEST_CASE("B8: another job starts while conditions are left", "[runtime]") {
  TurnByTurn host(four_steps());
  const ReplyToken token = host.offer(costly_conditions(host, true));

  host.offer(std::make_shared<const JobDefinition>(host.definition()));
  host.commit();

  CHECK(host.started.size() == 1);
  CHECK(evaluated_steps(host, accepted_id(host, token)) == 2);
}

TEST_CASE("B8: cheap conditions are evaluated in one turn", "[runtime]") {
  TurnByTurn host(four_steps());
  JobDefinition job = host.definition();
  for (StepDefinition& step : job.steps) step.condition = "false";

  const ReplyToken token = host.offer(std::make_shared<const JobDefinition>(std::move(job)));
  host.commit();

  CHECK(host.on_disk(accepted_id(host, token)).settled == SettledState::succeeded);
}

TEST_CASE("B8: a job with conditions left continues after an interruption", "[runtime]") {
  TurnByTurn host(four_steps());
  const ReplyToken token = host.offer(costly_conditions(host, GENERATE(false, true)));
  host.commit();
  const JobId job = accepted_id(host, token);

  SECTION("the host is killed") { host.restart(); }
  SECTION("the host ends without waiting for them") {
    host.turn(ShutdownAsked{});
    host.settle();
    CHECK(evaluated_steps(host, job) == 2);
    CHECK_FALSE(host.wake_at());
    host.restart();
  }
  SECTION("the job is paused") {
    host.ask(job, {.kind = Verb::Kind::pause});
    host.settle();
    CHECK(host.started.empty());
    CHECK_FALSE(host.wake_at());
    host.ask(job, {.kind = Verb::Kind::resume});
  }
  SECTION("its step types are missing for a while") {
    host.load_all_but({"type.a", "type.b", "type.c", "type.d"});
    host.settle();
    CHECK(evaluated_steps(host, job) == 4);
    host.load_all_but({});
  }
  host.settle();

  REQUIRE(host.started.size() == 1);
  CHECK(host.started[0].step == "d");
}

TEST_CASE("B8: a cancel does not wait for the conditions that are left", "[runtime]") {
  TurnByTurn host(four_steps());
  const ReplyToken token = host.offer(costly_conditions(host, true));
  host.commit();
  const JobId job = accepted_id(host, token);

  host.ask(job, {.kind = Verb::Kind::cancel});
  host.commit();

  CHECK(host.on_disk(job).settled == SettledState::cancelled);
  CHECK(evaluated_steps(host, job) == 1);
}
