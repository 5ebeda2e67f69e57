// What keeps the answers of an instance's loop through failures, deploys and mistyped events.
#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test::loops {

/// Adds up the events of these keys, and replies with the sum.
Body adder(const Names& keys, int fee = 0) {
  return [=](Flow& flow) -> json::value {
    for (int sum = 0;;) {
      const auto event = flow.any_event(keys);
      flow.reply(event, sum += event.data_as<int>() - fee);
    }
  };
}

/// Gives the function of a shop its turns by hand, and records their answers as a host does.
struct Turns : Shop {
  Turns() { turn.instance = "ada"; }

  stepd::testing::Ending take(Body body) {
    current_body() = std::move(body);
    stepd::testing::Rehearsal call(plugin, "shop.order");
    call.record.turn = stepd::json_text(turn);
    auto ending = call.execute(stepd::Nothing{});
    if (ending.outcome != Outcome::suspended) return ending;
    answer = stepd::detail::TakenTurn{ending, {}}.answer();
    for (auto& result : std::exchange(turn.results, {})) turn.history.results.push_back(result);
    for (const auto& started : answer.start) {
      turn.arguments.push_back({turn.operations++, started.args});
      turn.history.operations.push_back({started.name, started.digest});
    }
    for (const auto number : answer.discard) turn.history.operations.at(number).discarded = true;
    for (const auto& [field, value] : answer.memo) turn.memo[field] = value;
    return ending;
  }
  /// Lets the newest wait take these events.
  void give(const std::string& events) {
    const stepd::JsonText output(R"({"timed_out": false, )" + events + "}");
    turn.results.push_back({turn.operations - 1, "succeeded", 0, output});
  }
  void give_one(const std::string& id, const std::string& key, const json::value& data) {
    give(R"("events": [)" + serialize(json::value{{"id", id}, {"key", key}, {"data", data}}) + "]");
  }

  stepd::detail::Turn turn;
  stepd::detail::TurnAnswer answer;
};

TEST_CASE_METHOD(Shop, "I18: a loop commits when it waits again for a key that it has answered") {
  kit.instance("ada").event("buy", Item{"cup"}).event("buy", Item{"pot"}).event("pay", true);
  const auto loop = [&](bool keeps_state, bool answers, bool has_open_step) {
    return run([=](Flow& flow) -> json::value {
             if (has_open_step) static_cast<void>(flow.start<ship>({.id = "slow"}));
             while (!keeps_state || !flow.should_continue()) {
               const auto event = flow.event<Item>("buy");
               flow.run<Reserve>(event.data);
               answers ? flow.reply(event, true) : flow.reply_error(event, {"no", ""});
               if (event.data.id != "pot") continue;
               flow.event("pay");
               break;
             }
             throw stepd::Refused{"closed", "it is closed"};
           })
        .compensated;
  };
  const Names both{"shop.reserve#2", "shop.reserve#1"};
  kit.takes("shop.ship", 1h);

  CHECK(loop(true, true, false) == Names{"shop.reserve#2"});
  CHECK(loop(false, true, false) == both);
  CHECK(loop(true, false, false) == both);
  CHECK(loop(true, true, true) == both);
}

TEST_CASE_METHOD(Turns, "I19: a deploy that would rewrite a reply needs an operator's consent") {
  take(adder({"add"}));
  give_one("a", "add", 100);
  take(adder({"add"}));
  give_one("b", "add", 100);

  const auto refused = take(adder({"add"}, 3));
  REQUIRE(refused.code == "workflow_changed");
  turn.accepted = {std::string(json::parse(refused.details).at("change").as_string())};
  take(adder({"add"}, 3));

  CHECK(answer.replies == json::object{{"b", 194}});
  turn.accepted.clear();
  CHECK(take(adder({"add"}, 3)).outcome == Outcome::suspended);
  CHECK(take(adder({"add"})).code == "workflow_changed");
}

TEST_CASE_METHOD(Turns, "I19 I23: a resume keeps the last reply, and what was set aside") {
  const auto typed = [](int fee) -> Body {
    return [fee](Flow& flow) -> json::value {
      while (true) {
        const auto event = flow.event<int>("add");
        flow.reply(event, event.data - fee);
      }
    };
  };
  // A resume repeats the last kept turn, with the newest memo.
  const auto resume = [&](const std::string& event, int fee) {
    give(event);
    stepd::detail::Turn kept = turn;
    turn.accepted = {"event wait.event#1"};
    take(typed(0));
    kept.memo = turn.memo;
    turn = kept;
    return take(typed(fee));
  };
  take(typed(0));

  CHECK(resume(R"("id": "a", "data": "1")", 0).outcome == Outcome::suspended);
  CHECK(resume(R"("id": "b", "data": 1)", 3).code == "workflow_changed");
}

TEST_CASE_METHOD(Turns, "I20: a longer list of keys fits the history, and reaches the open wait") {
  const Body single = [](Flow& flow) -> json::value {
    while (true) flow.reply(flow.event("add"), 1);
  };
  take(single);
  give(R"("id": "a", "data": 1)");
  take(single);

  // Each deploy replaces the open wait.
  for (const Names& keys : {Names{"bonus", "add"}, Names{"add", "bonus", "gift"}}) {
    const std::size_t open = turn.operations - 1;
    CHECK_THAT(take(adder(keys)).workflow_answer, Contains("\"replaces\":" + std::to_string(open)));
    CHECK(answer.discard == std::vector{open});
    turn.results.push_back({open, "cancelled"});
    take(adder(keys));
    CHECK(answer.start.empty());
  }
  give_one("b", "gift", 2);
  take(adder({"add", "bonus", "gift"}));

  CHECK(answer.replies == json::object{{"b", 3}});
  CHECK(take(adder({"add", "bonus", "gift", "tip"})).outcome == Outcome::suspended);
  CHECK(answer.start.size() == 1);
  CHECK(take(adder({"add", "tip"})).code == "workflow_changed");
}

TEST_CASE_METHOD(Turns, "I23: a retry sets the mistyped events of a batch aside") {
  const Body body = [](Flow& flow) -> json::value {
    for (int sum = 0;;) {
      for (const auto& event : flow.events({"add"}, {.limit = 4})) {
        flow.reply(event, sum += event.data_as<int>());
      }
    }
  };
  take(body);
  give(R"("events": [{"id": "a", "data": 1}, {"id": "b", "data": "2"}, {"id": "c", "data": 4},
                     {"id": "d"}])");

  CHECK(take(body).details == R"({"event":"stepd.events#1"})");
  turn.accepted = {"event stepd.events#1", "event stepd.events#2"};
  take(body);

  CHECK(answer.replies == json::object{{"a", 1}, {"c", 5}});
  CHECK(answer.error_replies.size() == 2);
  CHECK(answer.error_replies.at("b").at("code") == "bad_event");

  // A wait that is left without an event starts again.
  give_one("e", "add", "8");
  CHECK_THAT(take(body).workflow_answer, Contains(R"("replaces":1)"));
  turn.accepted.clear();
  give_one("f", "add", 8);
  take(body);
  CHECK(answer.replies == json::object{{"f", 13}});
  CHECK(answer.error_replies.empty());
}

}  // namespace workflow_test::loops
