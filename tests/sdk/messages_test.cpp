#include <catch2/catch.hpp>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <stepd/messages.hpp>
#include <stepd/testing/rehearsal.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sdk/registration.hpp"

namespace {

using namespace registration;
using namespace std::chrono_literals;
using stepd::testing::fault_of;
using stepd::testing::message_of;
using stepd::testing::Outcome;
using stepd::testing::Rehearsal;
using stepd::testing::RehearsedMessage;

const RegisterUser ada{"Ada", "ada@example.com"};

struct Site {
  stepd::Plugin plugin{"site", "1"};
  Site() { describe(plugin); }
};

std::vector<std::string> types_of(const std::vector<RehearsedMessage>& messages) {
  std::vector<std::string> types;
  for (const auto& message : messages) types.push_back(message.type);
  return types;
}

/// How a saga that does this about a message ends its call.
template <class Function>
stepd::testing::Ending ending_of(Function handle) {
  stepd::Plugin plugin("test", "1");
  plugin.message_saga<Registration>("test.saga").initiated_by<RegisterUser>(handle);
  return Rehearsal(plugin, "test.saga").handle(ada);
}

/// The type of messages that a step type hears at this place, with how it does.
const stepd_hears& heard_by(const stepd_step& step, std::string_view type) {
  for (std::uint32_t index = 0; index < step.hears_count; ++index) {
    if (stepd::text_of(step.hears[index]->type) == type) return *step.hears[index];
  }
  throw std::logic_error("it does not hear " + std::string(type));
}

}  // namespace

TEST_CASE("a saga goes on from message to message with its state") {
  Site site;
  Rehearsal saga(site.plugin, "site.registration");

  CHECK(saga.handle(ada).outcome == Outcome::suspended);
  REQUIRE(types_of(saga.observed.published) == std::vector<std::string>{"site.send_mail"});
  CHECK(saga.observed.published[0].as<SendMail>().email == ada.email);
  CHECK(saga.handle(MailSent{}).outcome == Outcome::suspended);
  CHECK(saga.record.timeouts.count("unverified") == 1);
  CHECK(saga.handle(UserValidated{}).outcome == Outcome::succeeded);

  REQUIRE(saga.observed.published.size() == 2);
  CHECK(saga.observed.published[1].as<Registered>().name == "Ada");
  CHECK(saga.record.timeouts.empty());
}

TEST_CASE("a saga's time-out and the fault of its message end it") {
  Site site;
  Rehearsal late(site.plugin, "site.registration");
  static_cast<void>(late.handle(ada));
  static_cast<void>(late.handle(MailSent{}));
  const auto before = late.record.now;

  CHECK(late.handle_timeout("unverified").outcome == Outcome::succeeded);
  CHECK(late.record.now - before >= 24h);

  Rehearsal unsent(site.plugin, "site.registration");
  static_cast<void>(unsent.handle(ada));
  const auto fault = fault_of(SendMail{ada.email}, "no_such_address");
  CHECK(unsent.handle(fault).outcome == Outcome::succeeded);
}

TEST_CASE("a consumer is called with its message and answers with another") {
  Site site;
  Rehearsal mailer(site.plugin, "site.mailer");

  CHECK(mailer.execute(SendMail{"ada@example.com"}).outcome == Outcome::succeeded);
  CHECK(mailer.handle(SendMail{"ada@example.com"}).outcome == Outcome::succeeded);

  CHECK(types_of(mailer.observed.published) == std::vector<std::string>{"site.mail_sent"});
  CHECK(mailer.handle(SendMail{"ada"}).code == "bad_address");
}

TEST_CASE("M9: what a saga's call that fails has wanted is not there") {
  const auto handle = [](Saga& saga, const RegisterUser&) {
    saga.state.name = "nobody";
    saga.publish(MailSent{});
    throw stepd::Retry{"busy", "as rehearsed"};
  };
  stepd::Plugin plugin("test", "1");
  plugin.message_saga<Registration>("test.saga").initiated_by<RegisterUser>(handle);
  Rehearsal saga(plugin, "test.saga");

  CHECK(saga.handle(ada).outcome == Outcome::retry);

  CHECK(saga.observed.published.empty());
  CHECK_FALSE(saga.record.of(stepd::Phase::execute).checkpoint);
}

TEST_CASE("M10: each message has an idempotency key of its own that all its attempts share") {
  std::vector<std::string> keys;
  const auto note_key = [&keys](Saga& saga, const auto&) {
    keys.emplace_back(saga.facts().idempotency_key());
    if (keys.size() == 1) throw stepd::Retry{"busy", "once"};
  };
  stepd::Plugin plugin("test", "1");
  plugin.message_saga<Registration>("test.saga")
      .initiated_by<RegisterUser>(note_key)
      .orchestrates<MailSent>(note_key);
  Rehearsal saga(plugin, "test.saga");

  static_cast<void>(saga.handle(ada));
  static_cast<void>(saga.handle(ada));
  static_cast<void>(saga.handle(MailSent{}));

  REQUIRE(keys.size() == 3);
  CHECK(keys[0] == keys[1]);
  CHECK(keys[1] != keys[2]);
}

TEST_CASE("how a saga hears its messages reaches the host") {
  Site site;
  const auto& abi = site.plugin.abi();
  const stepd_step& saga = *abi.steps[0];
  const stepd_step& mailer = *abi.steps[1];

  CHECK(saga.is_message_saga == 1);
  CHECK(saga.hears_count == 4);
  CHECK(heard_by(saga, "site.register_user").flags == STEPD_HEARS_STARTS);
  CHECK(heard_by(saga, "site.mail_sent").flags == STEPD_HEARS_JOINS);
  CHECK(heard_by(saga, "fault:site.send_mail").flags ==
        (STEPD_HEARS_JOINS | STEPD_HEARS_ONLY_THERE));
  CHECK(mailer.is_message_saga == 0);
  REQUIRE(mailer.hears_count == 1);
  CHECK(heard_by(mailer, "site.send_mail").flags == 0);
  const std::string schema(stepd::text_of(heard_by(mailer, "site.send_mail").body_schema));
  CHECK_THAT(schema, Catch::Contains("\"email\"") && !Catch::Contains("additionalProperties"));
}

TEST_CASE("M15: a saga that restarts says so with every message that begins it") {
  const auto nothing = [](Saga&, const auto&) {};
  stepd::Plugin plugin("test", "1");
  plugin.message_saga<Registration>("test.saga")
      .restarts()
      .initiated_by<RegisterUser>(nothing)
      .initiated_or_orchestrated_by<UserValidated>(nothing)
      .orchestrates<MailSent>(nothing);
  const stepd_step& saga = *plugin.abi().steps[0];

  CHECK(heard_by(saga, "site.register_user").flags == (STEPD_HEARS_STARTS | STEPD_HEARS_RESTARTS));
  CHECK(heard_by(saga, "site.user_validated").flags ==
        (STEPD_HEARS_STARTS | STEPD_HEARS_JOINS | STEPD_HEARS_RESTARTS));
  CHECK(heard_by(saga, "site.mail_sent").flags == STEPD_HEARS_JOINS);
}

TEST_CASE("a saga that says twice what it does about a message is refused") {
  const auto nothing = [](Saga&, const auto&) {};
  stepd::Plugin plugin("test", "1");
  auto saga = plugin.message_saga<Registration>("test.saga");
  saga.initiated_by<RegisterUser>(nothing);

  CHECK_THROWS_WITH(saga.orchestrates<RegisterUser>(nothing),
                    Catch::Contains("says twice what it does about site.register_user"));
}

TEST_CASE("a time-out that nothing is done about gives the message up") {
  const auto ending =
      ending_of([](Saga& saga, const RegisterUser&) { saga.timeout("unverified", 24h); });

  CHECK(ending.outcome == Outcome::failed);
  CHECK(ending.code == "unknown_timeout");
  CHECK_THAT(ending.message, Catch::Contains(".on_timeout(\"unverified\", ...)"));
}

TEST_CASE("a message that does not fit what its subscriber reads is refused with its place") {
  Site site;
  Rehearsal saga(site.plugin, "site.registration");
  Rehearsal mailer(site.plugin, "site.mailer");
  const RehearsedMessage unnamed{.type = "site.register_user", .body = R"({"email":"a@b"})"};

  const auto ending = saga.handle(unnamed);
  CHECK(ending.outcome == Outcome::refused);
  CHECK(ending.code == "bad_message");
  CHECK_THAT(ending.message, Catch::Contains("/name"));
  // Whoever publishes a message may say more of it than one subscriber reads.
  CHECK(
      mailer.handle({.type = "site.send_mail", .body = R"({"email":"a@b","at":"noon"})"}).outcome ==
      Outcome::succeeded);
}

TEST_CASE("a saga refuses what an earlier build has heard and what is no message") {
  Site site;
  Rehearsal saga(site.plugin, "site.registration");

  CHECK(saga.handle({.type = "site.gone"}).code == "not_heard");
  CHECK(saga.execute(boost::json::object{}).code == "no_message");
}

TEST_CASE("what is published has the name the correlation and the subscriber that are given") {
  stepd::Plugin plugin("test", "1");
  std::optional<stepd::Letter> letter;
  plugin.consumer<SendMail>("test.mailer", [&letter](stepd::Context& context, const SendMail&) {
    letter = context.letter();
    context.publish(MailSent{}, {.name = "sent", .correlation = "bob", .to = "site.registration"});
    context.publish(MailSent{}, {.name = "sent"});
    context.publish_as("site.noted", boost::json::object{{"n", 1}}, {.id = "note-7"});
    context.publish(MailSent{});
  });
  Rehearsal mailer(plugin, "test.mailer");

  RehearsedMessage message = message_of(SendMail{"a@b"});
  message.id = "m-1";
  message.correlation = "ada";
  REQUIRE(mailer.handle(message).outcome == Outcome::succeeded);

  REQUIRE(letter);
  CHECK(letter->id == "m-1");
  CHECK(letter->type == "site.send_mail");
  CHECK(letter->correlation == "ada");
  const auto& published = mailer.observed.published;
  REQUIRE(published.size() == 3);
  CHECK(published[0].correlation == "bob");
  CHECK(published[0].to == "site.registration");
  CHECK(published[1].id == "note-7");
  CHECK(published[1].correlation == "ada");
  CHECK(published[2].correlation == "ada");
}

TEST_CASE("a message that no host would take fails its call with the reason") {
  stepd::Plugin plugin("test", "1");
  plugin.consumer<SendMail>("test.mailer", [](stepd::Context& context, const SendMail& mail) {
    context.publish_as(mail.email, boost::json::object{}, {});
  });

  const auto ending = Rehearsal(plugin, "test.mailer").handle(SendMail{"No Such Type"});

  CHECK(ending.code == "message_refused");
  CHECK_THAT(ending.message, Catch::Contains("lower case words with dots"));
}

TEST_CASE("M9: a step that suspends publishes then only what has a name") {
  stepd::Plugin plugin("test", "1");
  plugin.consumer<SendMail>("test.mailer", [](stepd::Context& context, const SendMail&) {
    context.publish(MailSent{}, {.name = "sent"});
    context.publish(UserValidated{});
    context.sleep_durably("nap", 1h);
  });
  Rehearsal mailer(plugin, "test.mailer");

  REQUIRE(mailer.execute(SendMail{"a@b"}).outcome == Outcome::suspended);
  CHECK(types_of(mailer.observed.published) == std::vector<std::string>{"site.mail_sent"});
  REQUIRE(mailer.run(SendMail{"a@b"}).outcome == Outcome::succeeded);
  CHECK(types_of(mailer.observed.published) ==
        std::vector<std::string>{"site.mail_sent", "site.user_validated"});
}

TEST_CASE("a step that publishes survives a crash at every host call") {
  Site site;
  Rehearsal mailer(site.plugin, "site.mailer");

  mailer.survives_every_crash(SendMail{"a@b"},
                              [&] { CHECK(mailer.observed.published.size() == 1); });
}
