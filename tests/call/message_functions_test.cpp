#include "host/core/call/message_functions.hpp"

#include <boost/json.hpp>
#include <catch2/catch.hpp>
#include <string>

#include "host/core/call/borrowed.hpp"
#include "model/message.hpp"
#include "tests/call/rehearsal.hpp"

using namespace stepd;
using namespace stepd::plugin;
using engine::OutcomeKind;
using engine::Phase;
using std::chrono::milliseconds;

namespace {

namespace limit = engine::message_limits;

engine::Letter letter_of(std::string type, std::string body = {}) {
  return {.number = {7},
          .id = "m-1",
          .type = std::move(type),
          .correlation = "ada",
          .body = text::JsonText(std::move(body)),
          .at = engine::TimePoint(milliseconds(1'700'000'000'123))};
}

/// A call of a message saga, with a message in its hand.
struct SagaRehearsal : Rehearsal {
  SagaRehearsal() {
    request.handles_letters = true;
    request.letter = letter_of("site.mail_sent", "{}");
  }
};

stepd_message message_of(std::string_view type, std::string_view body = "{}") {
  stepd_message message{};
  message.struct_size = sizeof message;
  message.type = lend(type);
  message.body_json = lend(body);
  return message;
}

/// What publish answers, and why.
struct Answer {
  stepd_status status = STEPD_OK;
  std::string why{};
};
Answer publish_in(stepd_context* context, const stepd_message& message) {
  stepd_str refusal{};
  const stepd_status status = context->host->publish(context, &message, &refusal);
  return {status, std::string(view(refusal))};
}

Answer answer_to(const stepd_message& message, Rehearsal&& rehearsal = {}) {
  Answer answer;
  const auto outcome = rehearsal.run([&](stepd_context* context) {
    answer = publish_in(context, message);
    return STEPD_SUCCEEDED;
  });
  CHECK(outcome.messages.size() == (answer.status == STEPD_OK ? 1 : 0));
  return answer;
}

}  // namespace

TEST_CASE("M9: what a call publishes is part of its success and of no failure") {
  const auto outcome_with = [](stepd_outcome answer) {
    return Rehearsal{}.run([answer](stepd_context* context) {
      stepd_message message = message_of("site.send_mail", R"({"to":"ada"})");
      message.id = lend("mail-1");
      message.correlation = lend("ada");
      message.to = lend("site.mailer");
      CHECK(publish_in(context, message).status == STEPD_OK);
      return answer;
    });
  };

  const auto outcome = outcome_with(STEPD_SUCCEEDED);

  REQUIRE(outcome.messages.size() == 1);
  CHECK(outcome.messages[0] == engine::Publish{.id = "mail-1",
                                               .type = "site.send_mail",
                                               .correlation = "ada",
                                               .to = "site.mailer",
                                               .body = text::JsonText(R"({"to":"ada"})")});
  for (const stepd_outcome answer : {STEPD_RETRY, STEPD_REFUSED, STEPD_FAILED, STEPD_CANCELLED}) {
    CHECK(outcome_with(answer).messages.empty());
  }
}

TEST_CASE("M2: of several messages with one name the first counts") {
  const auto outcome = Rehearsal{}.run([](stepd_context* context) {
    for (const char* body : {R"({"n":1})", R"({"n":2})"}) {
      stepd_message message = message_of("site.send_mail", body);
      message.name = lend("mail");
      CHECK(publish_in(context, message).status == STEPD_OK);
    }
    CHECK(publish_in(context, message_of("site.send_mail")).status == STEPD_OK);
    CHECK(publish_in(context, message_of("site.send_mail")).status == STEPD_OK);
    return STEPD_SUCCEEDED;
  });

  REQUIRE(outcome.messages.size() == 3);
  CHECK(outcome.messages[0].body.view() == R"({"n":1})");
}

TEST_CASE("M9: with a suspension only what has a name is published unless a saga's call says so") {
  const auto published = [](Rehearsal&& rehearsal) {
    const auto outcome = rehearsal.run([](stepd_context* context) {
      stepd_message named = message_of("site.named");
      named.name = lend("one");
      CHECK(publish_in(context, named).status == STEPD_OK);
      CHECK(publish_in(context, message_of("site.unnamed")).status == STEPD_OK);
      static_cast<void>(context->host->suspend_for(context, 1000));
      return STEPD_SUSPENDED;
    });
    CHECK(outcome.kind == OutcomeKind::suspended);
    return outcome.messages.size();
  };

  CHECK(published({}) == 1);
  CHECK(published(SagaRehearsal{}) == 2);
}

TEST_CASE("a message that no host could keep is refused in a sentence") {
  struct Row {
    std::string type;
    std::string body;
    const char* why;
  };
  const std::vector<Row> rows{
      {"mail", "{}", "lower case words with dots"},
      {"Site.Mail", "{}", "lower case words with dots"},
      {"site..mail", "{}", "lower case words with dots"},
      {"", "{}", "lower case words with dots"},
      {"site.\xFF", "{}", "its type is not UTF-8"},
      {"site." + std::string(700, 'a'), "{}", "its type is not UTF-8 of at most"},
      {"site.mail", "", "its body cannot be kept"},
      {"site.mail", "{", "its body cannot be kept"},
      {"site.mail", "\"\xFF\"", "its body cannot be kept"},
      {"site.mail", "[1]", "its body is no object"},
      {"site.mail", " 7", "its body is no object"},
  };
  for (const Row& row : rows) {
    INFO(row.type << " " << row.body);
    const Answer answer = answer_to(message_of(row.type, row.body));
    CHECK(answer.status == STEPD_INVALID);
    CHECK_THAT(answer.why, Catch::Contains(row.why));
  }

  stepd_message cut_short = message_of("site.mail");
  cut_short.struct_size = offsetof(stepd_message, body_json);
  CHECK_THAT(answer_to(cut_short).why, Catch::Contains("struct_size"));
  stepd_message without_bytes = message_of("site.mail");
  without_bytes.to = {nullptr, 4};
  CHECK_THAT(answer_to(without_bytes).why, Catch::Contains("a text has no bytes"));
}

TEST_CASE("M18: what one call publishes has an end") {
  const std::string large = R"({"x":")" + std::string(limit::body_bytes_max, 'x') + "\"}";
  CHECK(answer_to(message_of("site.mail", large)).status == STEPD_TOO_BIG);

  const auto outcome = Rehearsal{}.run([](stepd_context* context) {
    for (std::size_t count = 0; count < limit::published_max; ++count) {
      REQUIRE(publish_in(context, message_of("site.mail")).status == STEPD_OK);
    }
    CHECK(publish_in(context, message_of("site.mail")).status == STEPD_TOO_BIG);
    return STEPD_SUCCEEDED;
  });
  CHECK(outcome.messages.size() == limit::published_max);
}

TEST_CASE("M18: a chain of messages ends and says so") {
  const auto answer_at = [](std::uint32_t chain) {
    Rehearsal rehearsal;
    rehearsal.request.letter = letter_of("site.ping");
    rehearsal.request.letter->chain = chain;
    return answer_to(message_of("site.pong"), std::move(rehearsal));
  };

  CHECK(answer_at(limit::chain_max - 1).status == STEPD_OK);
  const Answer refused = answer_at(limit::chain_max);

  CHECK(refused.status == STEPD_INVALID);
  CHECK_THAT(refused.why, Catch::Contains("a chain of 1000 messages") &&
                              Catch::Contains("break the chain with a time-out"));
}

TEST_CASE("a probe publishes nothing") {
  Rehearsal rehearsal;
  rehearsal.request.phase = Phase::probe;

  const Answer answer = answer_to(message_of("site.mail"), std::move(rehearsal));

  CHECK(answer.status == STEPD_INVALID);
  CHECK(answer.why == "a probe publishes nothing");
}

TEST_CASE("a call is told of its message and one about none that there is none") {
  const auto told = [](Rehearsal&& rehearsal) {
    std::string text;
    static_cast<void>(rehearsal.run([&text](stepd_context* context) {
      stepd_str json{};
      const stepd_status status = context->host->letter(context, &json);
      text = status == STEPD_OK ? std::string(view(json)) : std::to_string(status);
      return STEPD_SUCCEEDED;
    }));
    return text;
  };

  CHECK(told({}) == std::to_string(STEPD_NONE));
  CHECK(told(SagaRehearsal{}) == R"({"id":"m-1","type":"site.mail_sent","correlation":"ada",)"
                                 R"("at_unix_ms":1700000000123,"body":{}})");
  SagaRehearsal timeout;
  timeout.request.letter = letter_of("timeout:late");
  CHECK(boost::json::parse(told(std::move(timeout))).at("body").is_null());
}

TEST_CASE("the message of a consumer has the body that the job has as arguments") {
  const auto body_told = [](std::vector<engine::Hears> hears) {
    KeptPorts ports;
    std::string body;
    Body code = [&body](stepd_context* context) {
      stepd_str json{};
      CHECK(context->host->letter(context, &json) == STEPD_OK);
      body = boost::json::serialize(boost::json::parse(std::string(view(json))).at("body"));
      return STEPD_SUCCEEDED;
    };
    StepModule step;
    step.type.hears = std::move(hears);
    step.self = &code;
    step.execute = run_body;
    const engine::CallRequest request{.args = text::JsonText(R"({"email":"a@b"})"),
                                      .letter = letter_of("site.send_mail")};
    static_cast<void>(run_call(step, request, ports, {}));
    return body;
  };

  CHECK(body_told({{.type = "site.send_mail"}}) == R"({"email":"a@b"})");
  // A step of a workflow has arguments of its own.
  CHECK(body_told({}) == "null");
}

TEST_CASE("M14: a time-out is set again cancelled and part of the outcome") {
  const auto outcome = SagaRehearsal{}.run([](stepd_context* context) {
    const auto* host = context->host;
    CHECK(host->set_timeout(context, lend("late"), 5000) == STEPD_OK);
    CHECK(host->set_timeout(context, lend("late"), 9000) == STEPD_OK);
    CHECK(host->set_timeout(context, lend("later"), -1) == STEPD_OK);
    CHECK(host->set_timeout(context, lend(""), 1) == STEPD_INVALID);
    CHECK(host->set_timeout(context, lend("bad"), -2) == STEPD_INVALID);
    CHECK(host->set_timeout(context, lend("bad"), INT64_MAX) == STEPD_INVALID);
    return STEPD_SUSPENDED;
  });

  CHECK(outcome.timeouts ==
        std::vector<engine::TimeoutWish>{{"late", milliseconds(9000)}, {"later", {}}});
  const auto failed = SagaRehearsal{}.run([](stepd_context* context) {
    CHECK(context->host->set_timeout(context, lend("late"), 5000) == STEPD_OK);
    return STEPD_RETRY;
  });
  CHECK(failed.timeouts.empty());
}

TEST_CASE("M18: an instance has so many time-outs and those that are set count") {
  SagaRehearsal rehearsal;
  for (std::size_t number = 1; number < limit::timeouts_max; ++number) {
    rehearsal.request.timeouts.push_back("t" + std::to_string(number));
  }

  const auto outcome = rehearsal.run([](stepd_context* context) {
    const auto set = [context](std::string_view name, std::int64_t ms) {
      return context->host->set_timeout(context, lend(name), ms);
    };
    CHECK(set("one_more", 1000) == STEPD_OK);
    CHECK(set("too_many", 1000) == STEPD_TOO_BIG);
    // Neither is a new one.
    CHECK(set("t1", 1000) == STEPD_OK);
    CHECK(set("one_more", 2000) == STEPD_OK);
    CHECK(set("t2", -1) == STEPD_OK);
    CHECK(set("in_its_place", 1000) == STEPD_OK);
    CHECK(set("t2", 1000) == STEPD_TOO_BIG);
    return STEPD_SUSPENDED;
  });

  CHECK(outcome.kind == OutcomeKind::suspended);
  CHECK(outcome.timeouts.size() == 4);
}

TEST_CASE("only a message saga sets time-outs") {
  const auto outcome = Rehearsal{}.run([](stepd_context* context) {
    CHECK(context->host->set_timeout(context, lend("late"), 5000) == STEPD_INVALID);
    return STEPD_SUCCEEDED;
  });

  CHECK(outcome.timeouts.empty());
}

TEST_CASE("M9: a saga's call waits saves and starts nothing by itself") {
  const auto outcome = SagaRehearsal{}.run([](stepd_context* context) {
    const auto* host = context->host;
    stepd_str refusal{};
    CHECK(host->suspend_for(context, 10) == STEPD_INVALID);
    CHECK(host->suspend_until(context, 10) == STEPD_INVALID);
    CHECK(host->suspend_named(context, lend("nap"), 10) == STEPD_INVALID);
    CHECK(host->suspend_for_event(context, lend("paid"), -1) == STEPD_INVALID);
    CHECK(host->suspend_for_children(context) == STEPD_INVALID);
    CHECK(host->checkpoint_save(context, lend("1")) == STEPD_INVALID);
    CHECK(host->memo_save(context, lend("key"), lend("1")) == STEPD_INVALID);
    CHECK(host->spawn(context, lend("job"), lend("{}"), &refusal) == STEPD_INVALID);
    CHECK_THAT(std::string(view(refusal)), Catch::Contains("publish a message"));
    CHECK(host->checkpoint_with_answer(context, lend("1")) == STEPD_OK);
    return STEPD_SUSPENDED;
  });

  CHECK(outcome.kind == OutcomeKind::suspended);
  CHECK(outcome.wait == engine::Wait{});
  CHECK(outcome.checkpoint == "1");
}
