#include <catch2/catch.hpp>

#include "tests/support/turn_by_turn.hpp"

using namespace stepd::testing;
using stepd::storage::DeadReason;
using stepd::storage::LetterState;

namespace {

constexpr const char* saga_type = "type.order";

/// Ordered begins it, paid goes on with it, and it hears that a payment could not be made.
StepSketch order_saga(bool restarts = false) {
  return {.id = "order",
          .hears = {{.type = "shop.ordered", .starts = true, .restarts = restarts},
                    {.type = "shop.paid", .joins = true},
                    {.type = "fault:shop.pay", .joins = true, .only_there = true}},
          .message_saga = true};
}

StepSketch consumer(std::string id, std::string type) {
  return {.id = std::move(id), .attempts_max = 1, .hears = {{.type = std::move(type)}}};
}

Publish message(std::string type, std::string id, std::string correlation = "c") {
  return {.id = std::move(id),
          .type = std::move(type),
          .correlation = std::move(correlation),
          .body = JsonText("{}")};
}

Outcome next_letter(std::string state = "s") {
  return {.kind = OutcomeKind::suspended, .wait = Wait{}, .checkpoint = std::move(state)};
}
Outcome next_letter(std::vector<Publish> messages) {
  Outcome outcome = next_letter();
  outcome.messages = std::move(messages);
  return outcome;
}
Outcome next_letter(std::vector<TimeoutWish> timeouts) {
  Outcome outcome = next_letter();
  outcome.timeouts = std::move(timeouts);
  return outcome;
}

/// What the host began last was about.
std::string in_hand(const TurnByTurn& host) {
  return host.started.empty() ? "nothing" : host.started.back().letter->id;
}

/// Publishes and lets happen what follows.
void tell(TurnByTurn& host, const Publish& what) {
  host.publish(what);
  host.settle();
}

/// Ends the call that the host began last.
void answer(TurnByTurn& host, const Outcome& outcome) {
  host.end_call(host.started.back().id, outcome);
  host.settle();
}

std::vector<std::string> dead(TurnByTurn& host) {
  std::vector<std::string> ids;
  for (const auto& letter : host.reader().dead_letters({.tenant = "default"}, {}, 100)) {
    ids.push_back(letter.message.id);
  }
  return ids;
}

stepd::runtime::MessageAccepted accepted(const TurnByTurn& host, ReplyToken token) {
  const auto& reply = std::get<stepd::runtime::EventAnswer>(host.replies.at(token));
  return std::get<stepd::runtime::MessageAccepted>(reply);
}

std::optional<stepd::storage::InstanceLine> instance(TurnByTurn& host) {
  return host.reader().instance("default", {saga_type, "c"});
}

}  // namespace

TEST_CASE("M1 M3: a message makes a job for each who hears of its type", "[runtime]") {
  TurnByTurn host({consumer("mailer", "shop.paid"), consumer("ledger", "shop.paid")});

  const auto heard = host.publish(message("shop.paid", "m1"));
  const auto unheard = host.publish(message("shop.sent", "m2"));
  host.settle();

  CHECK(accepted(host, heard).letters == 2);
  CHECK(accepted(host, unheard).letters == 0);
  REQUIRE(host.started.size() == 2);
  CHECK(host.started[0].args.view() == "{}");
  CHECK(host.started[0].letter->correlation == "c");
}

TEST_CASE("M2: an id names one message and the same again makes no letter", "[runtime]") {
  TurnByTurn host({consumer("mailer", "shop.paid")});
  tell(host, message("shop.paid", "m1"));

  const auto again = host.publish(message("shop.paid", "m1"));
  const auto other = host.publish(message("shop.paid", "m1", "another order"));
  host.settle();

  CHECK(accepted(host, again).repeated);
  CHECK(std::holds_alternative<stepd::runtime::EventIdTaken>(
      std::get<stepd::runtime::EventAnswer>(host.replies.at(other))));
  CHECK(host.started.size() == 1);
}

TEST_CASE("M4: a message that says no correlation id goes by its own", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1", ""));
  REQUIRE(host.started.size() == 1);
  CHECK(host.started[0].letter->correlation == "m1");
}

TEST_CASE("M5 M6 M8: an instance takes its letters one at a time and in their order", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  tell(host, message("shop.paid", "m2"));
  tell(host, message("shop.paid", "m3"));
  CHECK(host.started.size() == 1);
  CHECK(in_hand(host) == "m1");

  answer(host, next_letter());
  CHECK(in_hand(host) == "m2");
  answer(host, next_letter());
  CHECK(in_hand(host) == "m3");
  CHECK(host.started.size() == 3);
}

TEST_CASE("M6: a letter that comes before its instance is taken right after the one that starts it",
          "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.paid", "early"));
  CHECK(dead(host) == std::vector<std::string>{"early"});

  tell(host, message("shop.ordered", "start"));
  CHECK(in_hand(host) == "start");
  CHECK(dead(host).empty());
  answer(host, next_letter());
  CHECK(in_hand(host) == "early");
}

TEST_CASE("M9: what a call publishes leaves with its outcome or not at all", "[runtime]") {
  TurnByTurn host({order_saga(), consumer("mailer", "shop.mail")});
  tell(host, message("shop.ordered", "m1"));
  Outcome failed = ends(OutcomeKind::retry);
  failed.messages = {message("shop.mail", "never")};
  answer(host, failed);
  CHECK_FALSE(host.reader().message("default", "never"));

  host.pass(2s);
  answer(host, next_letter({message("shop.mail", "once", "")}));
  const auto sent = host.reader().message("default", "once");
  REQUIRE(sent);
  CHECK(sent->correlation == "c");
  CHECK(sent->letters == 1);
}

TEST_CASE("M10: each letter has attempts and an idempotency key of its own", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  const std::string first = idempotency_key(host.started.back(), Phase::execute);
  answer(host, ends(OutcomeKind::retry));
  host.pass(2s);
  CHECK(host.started.back().attempt == 2);
  CHECK(idempotency_key(host.started.back(), Phase::execute) == first);

  answer(host, next_letter());
  tell(host, message("shop.paid", "m2"));
  CHECK(host.started.back().attempt == 1);
  CHECK(idempotency_key(host.started.back(), Phase::execute) != first);
}

TEST_CASE("M11: an instance goes on without a letter that it gives up", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter("before"));
  tell(host, message("shop.paid", "bad"));
  tell(host, message("shop.paid", "good"));
  Outcome refused = ends(OutcomeKind::refused);
  refused.checkpoint = "never";
  answer(host, refused);

  CHECK(in_hand(host) == "good");
  CHECK(dead(host) == std::vector<std::string>{"bad"});
  const JobId job = host.started.back().id.job;
  CHECK(host.reader().blobs(job, 0).at(0).bytes == "before");
}

TEST_CASE("M11: where the first letter is given up there is no instance and the next may start one",
          "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "bad"));
  const JobId first = host.started.back().id.job;
  answer(host, ends(OutcomeKind::refused));
  CHECK(host.on_disk(first).settled == SettledState::failed);
  CHECK_FALSE(instance(host));

  tell(host, message("shop.ordered", "good"));
  CHECK(in_hand(host) == "good");
  CHECK(host.started.back().id.job != first);
}

TEST_CASE("M12: a letter that crashes its handler parks the instance with it in its hand",
          "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter());
  tell(host, message("shop.paid", "bad"));
  const JobId job = host.started.back().id.job;
  for (int crash = 0; crash < 3; ++crash) {
    answer(host, ends(OutcomeKind::crashed));
    host.pass(30s);
  }
  CHECK(host.step_on_disk(job, 0) == "parked");
  tell(host, message("shop.paid", "good"));

  const auto given_up = host.ask(
      job, {.kind = Verb::Kind::abandon, .step = "handle", .reason = "bad", .request_id = "r"});
  host.settle();
  CHECK(host.verdict(given_up) == "accepted");
  CHECK(in_hand(host) == "good");
  CHECK(dead(host) == std::vector<std::string>{"bad"});
}

TEST_CASE("M13: who gives a message up is told of by its fault", "[runtime]") {
  TurnByTurn host({order_saga(), consumer("bank", "shop.pay")});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter({message("shop.pay", "pay", "")}));
  CHECK(in_hand(host) == "pay");
  answer(host, ends(OutcomeKind::refused));

  CHECK(host.started.back().letter->type == "fault:shop.pay");
  CHECK(host.started.back().letter->body.view().find("\"id\":\"pay\"") != std::string::npos);
  CHECK(dead(host) == std::vector<std::string>{"pay"});
}

TEST_CASE("M14: a time-out that is set again or cancelled does not come", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter({{"unpaid", 10s}, {"slow", 20s}}));
  tell(host, message("shop.paid", "m2"));
  answer(host, next_letter({{"unpaid", 60s}, {"slow", std::nullopt}}));
  const std::size_t before = host.started.size();

  host.pass(50s);
  CHECK(host.started.size() == before);
  host.pass(11s);
  REQUIRE(host.started.size() == before + 1);
  CHECK(host.started.back().letter->type == "timeout:unpaid");
}

TEST_CASE("M14: a time-out that is given up parks the instance", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter({{"unpaid", 10s}}));
  host.pass(11s);
  const JobId job = host.started.back().id.job;
  answer(host, ends(OutcomeKind::refused));
  CHECK(host.step_on_disk(job, 0) == "parked");

  host.ask(job, {.kind = Verb::Kind::retry, .step = "handle", .request_id = "r"});
  host.settle();
  CHECK(host.started.back().letter->type == "timeout:unpaid");
}

TEST_CASE("M14: time-outs that are due together come one after the other", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter({{"one", 10s}, {"two", 10s}}));
  host.pass(11s);
  CHECK(host.started.back().letter->type == "timeout:one");
  answer(host, next_letter());
  CHECK(host.started.back().letter->type == "timeout:two");
  answer(host, next_letter());
  host.pass(60s);
  CHECK(host.started.size() == 3);
}

TEST_CASE("M6: a saga may find its instance by a member of the message", "[runtime]") {
  StepSketch saga = order_saga();
  for (Hears& hears : saga.hears) {
    if (!hears.only_there) hears.named_by = "/order";
  }
  TurnByTurn host({saga});
  Publish first = message("shop.ordered", "m1", "else");
  first.body = JsonText(R"({"order":4711})");
  Publish nameless = message("shop.paid", "m2", "4711");
  nameless.body = JsonText(GENERATE("{}", R"({"order":null})", R"({"order":[4711,4712]})"));
  tell(host, first);
  answer(host, next_letter({message("shop.mail", "mail", "")}));
  CHECK(host.reader().instance("default", {saga_type, "4711"}));
  CHECK(host.reader().message("default", "mail")->correlation == "4711");  // M4

  tell(host, nameless);
  CHECK(host.reader().dead_letters({.tenant = "default"}, {}, 10).at(0).reason ==
        DeadReason::no_correlation);
}

TEST_CASE("M7: a message goes to every instance whose state has its value", "[runtime]") {
  StepSketch saga = order_saga();
  saga.hears.push_back(
      {.type = "mail.bounced", .joins = true, .named_by = "/to", .observed_in = "/mail"});
  TurnByTurn host({saga});
  for (const std::string order : {"a", "b", "c"}) {
    tell(host, message("shop.ordered", "m" + order, order));
    answer(host, next_letter(order == "c" ? R"({"mail":"x@y"})" : R"({"mail":"ann@b"})"));
  }
  const std::size_t before = host.started.size();
  Publish bounced = message("mail.bounced", "m4", "");
  bounced.body = JsonText(R"({"to":"ann@b"})");

  tell(host, bounced);

  CHECK(host.started.size() == before + 2);
  CHECK(dead(host).empty());
}

TEST_CASE("M8 M14: a time-out goes between the letters from before and after it", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter({{"unpaid", 10s}}));
  tell(host, message("shop.paid", "m2"));
  tell(host, message("shop.paid", "m3"));
  host.pass(11s);
  tell(host, message("shop.paid", "late"));
  answer(host, next_letter());
  CHECK(in_hand(host) == "m3");
  answer(host, next_letter());
  CHECK(host.started.back().letter->type == "timeout:unpaid");
  answer(host, next_letter());
  CHECK(in_hand(host) == "late");
}

TEST_CASE("M15: what comes to an instance that has ended is dead unless the saga restarts",
          "[runtime]") {
  const bool restarts = GENERATE(false, true);
  TurnByTurn host({order_saga(restarts)});
  tell(host, message("shop.ordered", "m1"));
  const JobId first = host.started.back().id.job;
  tell(host, message("shop.paid", "waits"));
  answer(host, ok());
  CHECK(host.on_disk(first).settled == SettledState::succeeded);
  CHECK(instance(host)->ended_at);
  CHECK(dead(host) == std::vector<std::string>{"waits"});

  tell(host, message("shop.ordered", "again"));
  CHECK((in_hand(host) == "again") == restarts);
  CHECK((host.started.back().id.job != first) == restarts);
}

TEST_CASE("M15: a cancelled instance publishes nothing and its letter is dead", "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter());
  tell(host, message("shop.paid", "m2"));
  const CallRequest call = host.started.back();
  host.ask(call.id.job, {.kind = Verb::Kind::cancel, .reason = "no use", .request_id = "r"});
  host.settle();
  answer(host, next_letter({message("shop.mail", "late")}));

  CHECK(host.on_disk(call.id.job).settled == SettledState::cancelled);
  CHECK_FALSE(host.reader().message("default", "late"));
  CHECK(dead(host) == std::vector<std::string>{"m2"});
  CHECK(instance(host)->ended_at);
}

TEST_CASE("M16: a dead letter that is replayed comes as if it had just been published",
          "[runtime]") {
  TurnByTurn host({order_saga()});
  tell(host, message("shop.ordered", "m1"));
  answer(host, next_letter());
  tell(host, message("shop.paid", "m2"));
  const std::string key = idempotency_key(host.started.back(), Phase::execute);
  answer(host, ends(OutcomeKind::refused));
  const auto letters = host.reader().dead_letters({.tenant = "default"}, {}, 10);
  REQUIRE(letters.size() == 1);
  CHECK(letters[0].reason == DeadReason::gave_up);
  CHECK(letters[0].error.code == "refused");

  host.replay(letters[0]);
  host.settle();
  CHECK(in_hand(host) == "m2");
  CHECK(idempotency_key(host.started.back(), Phase::execute) == key);
  CHECK(dead(host).empty());
}

TEST_CASE("M16: a rerun of a consumer's job is a replay", "[runtime]") {
  TurnByTurn host({consumer("bank", "shop.pay")});
  tell(host, message("shop.pay", "m1"));
  const JobId job = host.started.back().id.job;
  answer(host, ends(OutcomeKind::refused));
  CHECK(dead(host) == std::vector<std::string>{"m1"});
  host.ask(job, {.kind = Verb::Kind::rerun, .request_id = "r"});
  host.settle();
  CHECK(dead(host).empty());
  CHECK(host.started.size() == 2);
  CHECK(in_hand(host) == "m1");
}

TEST_CASE("M17: subscriptions of a plugin stay while it is away and letters wait for it",
          "[runtime]") {
  TurnByTurn host({consumer("bank", "shop.pay")});
  host.load_all_but({"type.bank"});
  host.settle();
  host.restart();
  tell(host, message("shop.pay", "m1"));
  CHECK(host.started.empty());
  host.load_all_but({});
  host.settle();
  CHECK(in_hand(host) == "m1");
}

TEST_CASE("M17: what a tenant has ended does not come back with its plugin", "[runtime]") {
  TurnByTurn host({consumer("bank", "shop.pay")});
  Subscription bank{.tenant = "acme", .subscriber = "type.bank", .hears = {.type = "shop.pay"}};
  host.edit({bank, true});
  tell(host, message("shop.pay", "m0"));
  CHECK(in_hand(host) == "m0");
  answer(host, {.output = JsonText("{}")});
  host.started.clear();

  bank.tenant = "default";
  host.edit({bank, true});
  host.settle();
  host.load_all_but({"type.bank"});
  host.load_all_but({});
  host.restart();
  tell(host, message("shop.pay", "m1"));
  CHECK(host.started.empty());

  host.edit({bank});
  host.settle();
  tell(host, message("shop.pay", "m2"));
  CHECK(in_hand(host) == "m2");
}

TEST_CASE("M9 D1: a host that dies anywhere loses no letter and handles none twice", "[runtime]") {
  // Where it dies: before the n-th commit of what happens, or right after it.
  const int commits = GENERATE(range(0, 12));
  const bool is_kept = GENERATE(false, true);
  TurnByTurn host({order_saga()});
  std::vector<std::string> state;
  int left = commits;
  const auto commit = [&] {
    if (left-- != 0) return host.commit();
    if (is_kept) host.commit_alone();
    host.restart();
  };
  std::set<CallId> answered;
  for (const std::string id : {"m1", "m2", "m3"}) {
    const Publish wanted = message(id == "m1" ? "shop.ordered" : "shop.paid", id);
    for (int round = 0; round < 12; ++round) {
      host.publish(wanted);  // its publisher asks again until it is told
      commit();
      host.turn();
      commit();
      if (!host.started.empty() && answered.insert(host.started.back().id).second) {
        const CallRequest call = host.started.back();
        host.end_call(
            call.id,
            next_letter(std::vector<Publish>{message("shop.seen", "seen " + call.letter->id)}));
        commit();
      }
      host.pass(1s);
    }
  }
  host.settle();

  const auto seen = host.reader().messages({.tenant = "default", .type = "shop.seen"}, {}, 10);
  REQUIRE(seen.size() == 3);
  CHECK(seen[2].id == "seen m1");
  CHECK(seen[1].id == "seen m2");
  CHECK(seen[0].id == "seen m3");
  CHECK(dead(host).empty());
}
