#include <catch2/catch.hpp>

#include "host/core/rules/why.hpp"
#include "tests/support/turn_by_turn.hpp"

/// A job that belongs to an application's transaction, by what its database and who has committed
/// say of it.
namespace stepd::testing {
namespace {

constexpr StepIndex mail = 0;
constexpr StepIndex transaction = 1;

Outcome says(const std::string& json) { return {.output = JsonText(json)}; }
const Outcome no_answer{.kind = OutcomeKind::retry, .error = {"cannot_connect", "it is down", {}}};

Verb asks(Verb::Kind kind, const std::string& output = {}) {
  static int number = 0;
  Verb verb{.kind = kind, .request_id = "request " + std::to_string(++number)};
  verb.output = JsonText(output);
  return verb;
}

struct Prepared : TurnByTurn {
  explicit Prepared(std::optional<Duration> deadline = {})
      : TurnByTurn({{.id = "mail", .after = std::vector<StepIndex>{transaction}},
                    {.id = "transaction", .after = std::vector<StepIndex>{}}},
                   deadline),
        job(prepare()) {}

  [[nodiscard]] std::string word() { return std::string(name_of(reader().find(job)->head.word)); }
  [[nodiscard]] std::string on_disk_word() { return std::string(name_of(word_of(on_disk(job)))); }
  /// Of the steps called since the last look.
  std::string calls() {
    std::string steps;
    for (const CallRequest& call : std::exchange(started, {})) {
      steps += (steps.empty() ? "" : " ") + call.step;
      last = call.id;
    }
    return steps;
  }
  std::string ask_and_settle(const Verb& verb) {
    const ReplyToken token = ask(job, verb);
    settle();
    return verdict(token);
  }
  void answer(const Outcome& outcome) {
    end_call(last, outcome);
    settle();
  }

  JobId job;
  CallId last{};
};

TEST_CASE("P2: a prepared job runs nothing until its transaction is submitted") {
  Prepared run;
  CHECK(run.word() == "prepared");
  run.pass(9s);
  CHECK(run.calls().empty());
  CHECK(run.ask_and_settle(asks(Verb::Kind::submit, R"({"order":7})")) == "accepted");
  CHECK(run.calls() == "mail");
  CHECK(run.on_disk(run.job).steps[transaction].output.view() == R"({"order":7})");
  CHECK(run.ask_and_settle(asks(Verb::Kind::submit)) == "accepted");
  run.answer(says("1"));
  CHECK(run.word() == "succeeded");
  CHECK(run.ask_and_settle(asks(Verb::Kind::submit)) == "accepted");
}

TEST_CASE("P4: without a submit the database is asked again and again") {
  Prepared run;
  run.pass(11s);
  REQUIRE(run.calls() == "transaction");
  for (int attempt = 1; attempt < 10; ++attempt) {
    run.answer(no_answer);
    CHECK_FALSE(run.reader().find(run.job)->head.attention);
    run.pass(2s);
    REQUIRE(run.calls() == "transaction");
  }
  run.answer(no_answer);
  SECTION("P7: from the tenth time on somebody is to look at it") {
    CHECK(run.reader().find(run.job)->head.attention);
    const auto reasons = why(run.on_disk(run.job), catalogue_of({}));
    REQUIRE(reasons.size() == 1);
    CHECK(reasons[0].code == "checking_back");
    CHECK(reasons[0].message ==
          "the database \"orders\" has not reported whether the transaction was committed "
          "(cannot_connect: it is down); the check will be retried");
  }
  run.pass(2s);
  REQUIRE(run.calls() == "transaction");
  run.answer(says(R"({"committed":true,"output":{"order":8}})"));
  CHECK(run.calls() == "mail");
  CHECK(run.on_disk(run.job).steps[transaction].output.view() == R"({"order":8})");
  CHECK_FALSE(run.reader().find(run.job)->head.attention);
}

TEST_CASE("P4: transactions that were submitted do not put off the check of a later one") {
  Prepared run;
  for (int count = 0; count < 200; ++count) {
    Verb submit = asks(Verb::Kind::submit);
    submit.asks_database = true;
    REQUIRE(run.ask_and_settle(submit) == "accepted");
    REQUIRE(run.calls() == "transaction");
    run.answer(says(R"({"committed":false})"));
    run.job = run.prepare();
  }

  run.pass(10'200ms);

  CHECK(run.calls() == "transaction");
}

TEST_CASE("P10: a resolved transaction keeps the output of its submit") {
  Prepared run;
  Verb submit = asks(Verb::Kind::submit, R"({"order":7})");
  submit.asks_database = true;
  REQUIRE(run.ask_and_settle(submit) == "accepted");
  REQUIRE(run.calls() == "transaction");
  run.answer(no_answer);
  Verb resolve = asks(Verb::Kind::resolve);
  resolve.step = "transaction";

  REQUIRE(run.ask_and_settle(resolve) == "accepted");

  CHECK(run.on_disk(run.job).steps[transaction].output.view() == R"({"order":7})");
}

TEST_CASE("P5: a job whose transaction was not committed is discarded") {
  Prepared run;
  run.pass(11s);
  REQUIRE(run.calls() == "transaction");
  run.answer(says(R"({"committed":false})"));
  CHECK(run.word() == "discarded");
  CHECK(run.calls().empty());
  CHECK(run.ask_and_settle(asks(Verb::Kind::submit)).find("was discarded") != std::string::npos);
  CHECK(run.ask_and_settle(asks(Verb::Kind::check)) == "accepted");
  CHECK(run.ask_and_settle(asks(Verb::Kind::rerun)).find("was discarded") != std::string::npos);
}

TEST_CASE("P7: whatever is no answer decides nothing") {
  const auto outcome =
      GENERATE(Outcome{.kind = OutcomeKind::refused}, Outcome{.kind = OutcomeKind::failed},
               Outcome{.kind = OutcomeKind::timed_out}, Outcome{.kind = OutcomeKind::crashed},
               Outcome{.kind = OutcomeKind::bad_answer}, says("{}"), says(R"({"committed":"no"})"));
  Prepared run;
  run.pass(11s);
  REQUIRE(run.calls() == "transaction");
  run.answer(outcome);
  CHECK(run.on_disk_word() == "prepared");
  run.pass(2s);
  REQUIRE(run.calls() == "transaction");
  run.answer(says(R"({"committed":true})"));
  CHECK(run.calls() == "mail");
}

TEST_CASE("P9: a submit counts at once and what is asked meanwhile does not") {
  Prepared run;
  run.pass(11s);
  REQUIRE(run.calls() == "transaction");
  CHECK(run.ask_and_settle(asks(Verb::Kind::submit, "5")) == "accepted");
  CHECK(run.stopped == std::vector{run.last});
  CHECK(run.calls().empty());
  CHECK(run.ask_and_settle(asks(Verb::Kind::submit, "6")) == "accepted");
  SECTION("though it comes with another word") { run.answer(says(R"({"committed":false})")); }
  SECTION("though it ends in nothing") { run.answer({.kind = OutcomeKind::cancelled}); }
  SECTION("though it never ends") { run.restart(); }
  CHECK(run.calls() == "mail");
  CHECK(run.on_disk(run.job).steps[transaction].output.view() == "5");
}

TEST_CASE("P10: a cancel waits for the database and then nothing has run") {
  Prepared run;
  CHECK(run.ask_and_settle(asks(Verb::Kind::cancel)) == "accepted");
  REQUIRE(run.calls() == "transaction");
  CHECK(run.word() == "prepared");
  SECTION("it was committed") {
    run.answer(says(R"({"committed":true})"));
    CHECK(run.word() == "cancelled");
  }
  SECTION("it is submitted meanwhile") {
    CHECK(run.ask_and_settle(asks(Verb::Kind::submit)) == "accepted");
    run.answer({.kind = OutcomeKind::cancelled});
    CHECK(run.word() == "cancelled");
  }
  SECTION("it was not") {
    run.answer(says(R"({"committed":false})"));
    CHECK(run.word() == "discarded");
  }
  CHECK(run.calls().empty());
}

TEST_CASE("P10: a deadline begins with the submit") {
  Prepared run(1min);
  run.pass(2min);
  CHECK(run.on_disk_word() == "prepared");
  REQUIRE(run.calls() == "transaction");
  run.answer(says(R"({"committed":true})"));
  REQUIRE(run.calls() == "mail");
  run.pass(59s);
  CHECK(run.stopped.empty());
  run.pass(2s);
  CHECK(run.stopped == std::vector{run.last});
}

TEST_CASE("P10: a prepared job is neither paused nor deleted nor given up") {
  Prepared run;
  Verb abandon = asks(Verb::Kind::abandon);
  abandon.step = "transaction";
  for (const Verb& verb : {asks(Verb::Kind::pause), asks(Verb::Kind::remove), abandon}) {
    CHECK(run.ask_and_settle(verb) != "accepted");
  }
  CHECK(run.word() == "prepared");
}

TEST_CASE("P10: a person decides only where the database did not answer") {
  Prepared run;
  Verb resolve = asks(Verb::Kind::resolve);
  resolve.step = "transaction";
  CHECK(run.ask_and_settle(resolve).find("is decided by the database") != std::string::npos);
  run.pass(11s);
  REQUIRE(run.calls() == "transaction");
  run.answer(no_answer);
  SECTION("done") {
    CHECK(run.ask_and_settle(resolve) == "accepted");
    CHECK(run.calls() == "mail");
  }
  SECTION("none") {
    resolve.truth = Verb::Truth::none;
    CHECK(run.ask_and_settle(resolve) == "accepted");
    CHECK(run.word() == "discarded");
  }
}

TEST_CASE("P7: however often a check-back crashes or is lost it is made again") {
  Prepared run;
  run.pass(11s);
  for (int time = 0; time < 12; ++time) {
    REQUIRE(run.calls() == "transaction");
    if (time % 2 == 0) {
      run.answer({.kind = OutcomeKind::crashed});
    } else {
      run.restart();
    }
    CHECK(run.on_disk_word() == "prepared");
    run.pass(2s);
  }
  REQUIRE(run.calls() == "transaction");
  run.answer(says(R"({"committed":true})"));
  CHECK(run.calls() == "mail");
}

TEST_CASE("P7 P10: without a plugin that could ask a person is told of it and decides") {
  Prepared run;
  run.load_all_but({"type.transaction"});
  run.pass(11s);
  CHECK(run.calls().empty());
  CHECK(run.reader().find(run.job)->head.attention);
  Verb resolve = asks(Verb::Kind::resolve);
  resolve.step = "transaction";
  CHECK(run.ask_and_settle(resolve) == "accepted");
  CHECK(run.calls() == "mail");
}

TEST_CASE("O1 P10: the same request to cancel a prepared job is answered as the first") {
  Prepared run;
  const Verb cancel = asks(Verb::Kind::cancel);
  CHECK(run.ask_and_settle(cancel) == "accepted");
  CHECK(run.ask_and_settle(cancel) == "accepted");
  const Verb submit = asks(Verb::Kind::submit, "1");
  CHECK(run.ask_and_settle(submit) == "accepted");
  CHECK(run.ask_and_settle(submit) == "accepted");
}

TEST_CASE("P4: a check makes the next look at the database due now") {
  Prepared run;
  CHECK(run.ask_and_settle(asks(Verb::Kind::check)) == "accepted");
  REQUIRE(run.calls() == "transaction");
  CHECK(run.ask_and_settle(asks(Verb::Kind::check)) == "accepted");
  CHECK(run.calls().empty());
  run.answer(no_answer);
  CHECK(run.ask_and_settle(asks(Verb::Kind::check)) == "accepted");
  CHECK(run.calls() == "transaction");
}

TEST_CASE("P2: a prepared job comes back as it was after any end of the host") {
  Prepared run;
  run.restart();
  CHECK(run.word() == "prepared");
  CHECK(run.calls().empty());
  run.pass(11s);
  REQUIRE(run.calls() == "transaction");
  run.restart();
  run.pass(2s);
  REQUIRE(run.calls() == "transaction");
  const ReplyToken token = run.ask(run.job, asks(Verb::Kind::submit, "3"));
  run.commit_alone();
  run.restart();
  CHECK(run.verdict(token) == "open");
  CHECK(run.calls() == "mail");
}

TEST_CASE("P3: a rerun keeps the transaction as it was committed") {
  Prepared run;
  run.ask_and_settle(asks(Verb::Kind::submit, R"({"order":7})"));
  REQUIRE(run.calls() == "mail");
  run.answer({.kind = OutcomeKind::succeeded, .output = JsonText("1")});
  const ReplyToken token = run.ask(run.job, asks(Verb::Kind::rerun));
  run.settle();
  CHECK(run.calls() == "mail");
  const JobId made = std::get<Accepted>(std::get<Verdict>(run.replies.at(token))).job;
  CHECK(run.on_disk(made).steps[transaction].output.view() == R"({"order":7})");
}

}  // namespace
}  // namespace stepd::testing
