#include "host/testing/plugin_checker/tried_message.hpp"

#include <catch2/catch.hpp>

#include "host/testing/plugin_checker/trial_job.hpp"

using namespace stepd;
using namespace stepd::workshop;
using engine::Phase;
using text::JsonText;

namespace {

engine::StepType saga() {
  engine::StepType type;
  type.name = "site.registration";
  type.message_saga = true;
  type.hears = {{.type = "site.mail_sent", .joins = true},
                {.type = "site.register_user",
                 .starts = true,
                 .body = text::StepSchema(JsonText(R"({"required":["name"]})"))}};
  return type;
}

}  // namespace

TEST_CASE("a message saga is tried with the message that begins it or with the one named") {
  const auto begun = tried_with(saga(), {});
  REQUIRE(begun);
  CHECK(begun->hears.front().type == "site.register_user");
  CHECK(begun->args_schema.view() == R"({"required":["name"]})");
  CHECK(begun->hears.size() == 2);

  CHECK(tried_with(saga(), "site.mail_sent")->hears.front().type == "site.mail_sent");
  CHECK(tried_with(saga(), "timeout:late")->hears.front().type == "timeout:late");
  CHECK_FALSE(tried_with(saga(), "site.unheard"));
  CHECK(heard_by(saga()) == "site.registration hears site.mail_sent, site.register_user");
}

TEST_CASE("a step type that hears nothing is tried as it is") {
  engine::StepType type;
  type.name = "test.step";

  CHECK(tried_with(type, {}) == type);
  CHECK_FALSE(tried_with(type, "site.mail_sent"));
  CHECK(heard_by(type) == "test.step hears no messages");
}

TEST_CASE("the calls of a trial are about one message whose body are the arguments") {
  const engine::StepType begun = *tried_with(saga(), {});
  TrialJob instance(begun, JsonText(R"({"name":"Ada"})"));
  const auto first = instance.next_call(Phase::execute);
  const auto second = instance.next_call(Phase::execute);

  CHECK(first.handles_letters);
  CHECK(first.args.view() == "{}");
  REQUIRE(first.letter);
  CHECK(first.letter->type == "site.register_user");
  CHECK(first.letter->body.view() == R"({"name":"Ada"})");
  CHECK(idempotency_key(first, Phase::execute) == idempotency_key(second, Phase::execute));

  engine::StepType consumer;
  consumer.hears = {{.type = "site.send_mail"}};
  TrialJob job(consumer, JsonText(R"({"email":"a@b"})"));
  const auto consumed = job.next_call(Phase::execute);
  CHECK_FALSE(consumed.handles_letters);
  CHECK(consumed.args.view() == R"({"email":"a@b"})");
  CHECK(consumed.letter.value().body.empty());
}
