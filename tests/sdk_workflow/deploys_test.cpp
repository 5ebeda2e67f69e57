// What a C++ function notices and tolerates in a deploy, and what its test kit warns of.
#include <catch2/catch.hpp>
#include <cmath>
#include <functional>
#include <optional>
#include <set>
#include <string>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {

struct Line {
  int id = 0;
  int count = 1;

  bool operator<(const Line& other) const { return id < other.id; }
};
BOOST_DESCRIBE_STRUCT(Line, (), (id, count))
struct Cart {
  std::set<Line> lines{{.id = 1}, {.id = 2}};
  std::vector<int> route{1, 2};
  std::string coupon{};
};
BOOST_DESCRIBE_STRUCT(Cart, (), (lines, route, coupon))

int next_ticket() {
  static int ticket = 0;
  return ++ticket;
}
struct Ticket {
  std::optional<int> number = next_ticket();
};
BOOST_DESCRIBE_STRUCT(Ticket, (), (number))

std::string pay(stepd::Context& context, const Item&) {
  return std::to_string(std::hash<std::string_view>{}(context.idempotency_key()));
}
std::string pay_twice(Flow& flow) {
  const std::string receipt = flow.run<pay>({.id = "price"});
  return flow.run<pay>({.id = "fee"}, {.id = "fee-" + receipt});
}

TEST_CASE_METHOD(Shop, "H3: only new defaults and the order of sets may differ in arguments") {
  kit.stub("a.b", [](const json::object&) {});
  const auto old = json::parse(R"({"lines": [{"id": 2}, {"id": 1}], "route": [1, 2]})");
  const std::string history = run([&](Flow& flow) { return flow.run("a.b", old); }).history;
  const auto with = [&](const Cart& cart) {
    return replay(history, [&](Flow& flow) { return flow.run("a.b", cart); }).outcome;
  };

  CHECK(with({}) == Outcome::succeeded);
  for (const Cart& other : {Cart{.coupon = "x"}, Cart{.route = {2, 1}},
                            Cart{.lines = {{.id = 1}, {.id = 2, .count = 2}}}}) {
    CHECK_THROWS_WITH(with(other), Contains("starts a.b#1 with other arguments"));
  }
}

TEST_CASE_METHOD(Shop, "an instance's first reply to an event counts, unless its turn fails") {
  kit.instance("ada").event("add/ada", 1).event("add/ada", 2).event("add/ada", 3);
  const Body body = [](Flow& flow) -> json::value {
    const std::string key = "add/" + std::string(flow.instance());
    flow.reply(flow.event(key), nullptr);
    const auto second = flow.event<int>(key);
    flow.reply("event-1", "late");
    flow.reply(second, {{"count", second.data}});
    flow.reply(second.id, "late");
    flow.reply(flow.event(key), "dropped");
    throw stepd::Refused{"closed", "it is closed"};
  };

  const WorkflowRun ran = run(body);

  CHECK(ran.replies == json::object{{"event-1", nullptr}, {"event-2", {{"count", 2}}}});
  CHECK(replay(ran.history, body).outcome == Outcome::refused);
}

TEST_CASE_METHOD(Shop, "a replay sends only its new replies") {
  const Body body = [](Flow& flow) {
    flow.reply("old", 1);
    flow.sleep(std::chrono::seconds(1));
    flow.reply("new", 2);
    return json::value();
  };

  CHECK(replay(run(body).history, body).workflow_answer == R"({"replies":{"new":2}})");
}

TEST_CASE_METHOD(Shop, "a bad reply is a bug") {
  const auto replies = [&](int count, const std::string& id, const std::string& value) {
    return run([&](Flow& flow) {
      for (int made = 0; made < count; ++made) {
        flow.reply(made == 0 ? id : std::to_string(made), value);
      }
      return json::value();
    });
  };

  CHECK_THROWS_WITH(replies(1, "", "x"), Contains("empty id"));
  CHECK_THROWS_WITH(replies(1, "a", std::string(1U << 20U, 'x')), Contains("more than 1 MiB"));
  CHECK_THROWS_WITH(replies(1001, "a", "x"), Contains("1000 replies"));
}

TEST_CASE_METHOD(Shop, "H3: a result may lose a field but not rename one") {
  json::object output{{"cents", 1}, {"discount", 2}, {"unused", 3}};
  kit.stub("shop.quote", [&](const json::object&) { return output; });
  const Body body = [](Flow& flow) { return json::value(flow.run<quote>().discount.value_or(0)); };

  CHECK(run(body).ending.output == "2");
  output.erase("discount");
  CHECK_THROWS_WITH(run(body), Contains("workflow_changed") && Contains("lacks /discount"));
  output.erase("unused");
  CHECK(run(body).ending.output == "0");
}

TEST_CASE_METHOD(Shop, "H3: a renamed field of an event is noticed, and a foreign one is not") {
  using Quotes = std::map<std::string, std::tuple<std::vector<Quote>>>;
  kit.event("quotes", json::parse(R"({"a": [[{"cents": 1, "rebate": 2}]]})"));
  const Body body = [](Flow& flow) {
    flow.event<Quotes>("quotes");
    flow.sleep(1s);
    return json::value();
  };
  const std::string history = run(body).history;
  const auto recorded_by = [&](const std::string& fields) {
    const std::string present = R"(["cents","discount"])";
    return std::string(history).replace(history.find(present), present.size(), fields);
  };

  CHECK(replay(history, body).outcome == Outcome::succeeded);
  CHECK(replay(recorded_by(R"(["cents"])"), body).outcome == Outcome::succeeded);
  CHECK(replay(recorded_by(R"(["cents","discount","rebate"])"), body).outcome ==
        Outcome::succeeded);
  CHECK_THROWS_WITH(replay(recorded_by(R"(["cents","rebate"])"), body),
                    Contains("has /a/0/0/rebate and lacks /a/0/0/discount"));
}

TEST_CASE_METHOD(Shop, "H3: defaults and draws are recorded and a missed patch is reported") {
  const auto version = [](int draws, bool has_patch) {
    return [=](Flow& flow) {
      if (has_patch) static_cast<void>(flow.patched("p"));
      const auto ticket = flow.run<Ticket>("shop.ship", Item{});
      for (int drawn = 0; drawn < draws; ++drawn) static_cast<void>(flow.random());
      flow.sleep(1s);
      return json::value(ticket.number.value_or(0));
    };
  };
  const auto done = run(version(1, true));

  CHECK(replay(done.history, version(1, true)).output == done.ending.output);
  CHECK(replay(done.history, version(1, false)).workflow_answer == R"({"missed_patches":["p"]})");
  CHECK_THROWS_WITH(replay(done.history, version(2, true)), Contains("2 times where the history"));
}

TEST_CASE_METHOD(Shop, "H11: a later defer does not take the place of one that a deploy removed") {
  const auto version = [](bool has_first) {
    return [=](Flow& flow) {
      if (has_first) flow.defer<ship>({.id = "removed"});
      flow.sleep(1s);
      flow.defer<ship>({.id = "later"});
      return json::value();
    };
  };
  const std::string history = run(version(true)).history;

  const auto kept = json::parse(replay(history, version(true)).workflow_answer);
  const auto removed = json::parse(replay(history, version(false)).workflow_answer);

  CHECK(kept.at("defer").as_array().size() == 2);
  CHECK(kept.at("deferred_before") == 1);
  CHECK(removed.at("defer").as_array().size() == 1);
  CHECK(removed.at("deferred_before") == 0);
}

TEST_CASE("H6: each run has its own idempotency keys unless the test names the job") {
  stepd::Plugin plugin("bank", "1");
  plugin.step<pay>("bank.pay");
  plugin.workflow<pay_twice>("bank.pay_twice");
  WorkflowRehearsal one(plugin, "bank.pay_twice");
  WorkflowRehearsal other(plugin, "bank.pay_twice");

  const WorkflowRun first = one.run();

  CHECK(other.run().ending.output != first.ending.output);
  CHECK(one.run().ending.output != first.ending.output);
  CHECK(other.replay(first.history).output == first.ending.output);
  CHECK(one.rollbacks().at(1).ending.code == "injected");
  one.surroundings.job_id = other.surroundings.job_id = "payout-7";
  CHECK(one.run().ending.output == other.run().ending.output);
}

TEST_CASE_METHOD(Shop, "H5: large operations start in portions") {
  const Body body = [](Flow& flow) {
    const auto small = flow.start<ship>();
    const auto large = flow.start<ship>({std::string(8U << 20U, 'x')}, {.id = "large"});
    return json::value(flow.first(small, large).index());
  };
  const auto portion = first_answer(body);
  REQUIRE(portion.at("start").as_array().size() == 1);
  CHECK(portion.at("more") == true);

  const auto rest = first_answer(
      [](Flow& flow) {
        const auto small = flow.start<ship>();
        return json::value(flow.first(small, flow.start<ship>({}, {.id = "rest"})).index());
      },
      R"({"more": true, "operations": 1, "history": {"operations":)" +
          json::serialize(portion.at("start")) + "}}");
  CHECK(rest.at("start").at(0).at("name") == "rest");
}

TEST_CASE_METHOD(Shop, "H5: a turn asks for another if it has dropped requests beyond a portion") {
  const Body body = [](Flow& flow) {
    const auto large = flow.start<ship>({std::string(8U << 20U, 'x')}, {.id = "large"});
    return json::value(flow.first(large, flow.start<ship>()).index());
  };
  const auto portion = first_answer(body);
  CHECK(portion.at("start").as_array().size() == 1);
  CHECK(portion.at("more") == true);
}

TEST_CASE_METHOD(Shop, "H6: the kit warns of hidden effects and unstable keys") {
  kit.takes("shop.quote", 1h);
  const auto done = run([](Flow& flow) {
    const auto time = [&] { return Item{stepd::json_text(flow.now())}; };
    flow.run<ship>(time());
    const auto slow = flow.start<quote>();
    flow.first(slow, flow.start_sleep_until(flow.now() + 1min));
    flow.event("approve", 1min);
    flow.run<ship>(time(), {.id = "stable"});
    flow.run<ship>(time());
    return json::value();
  });

  REQUIRE(done.warnings.size() == 2);
  CHECK_THAT(done.warnings[0], Contains("shop.quote#1 lost to a timer"));
  CHECK_THAT(done.warnings[1], Contains("shop.ship#2") && Contains("give it an id"));
  CHECK(done.elapsed == 2min);
}

TEST_CASE_METHOD(Shop, "H6 A3: only within ends a plain step that is retried forever") {
  kit.stub("a.busy", [](const json::object&) {
    throw stepd::Retry{.code = "busy", .message = "later", .no_effect = true};
  });

  const auto done = run([](Flow& flow) { return flow.run("a.busy", {}, {.within = 1h}); });

  CHECK(done.ending.code == "timed_out");
  CHECK(states_of(done) == Names{"failed"});
  CHECK_THROWS_WITH(run([](Flow& flow) { return flow.run("a.busy"); }),
                    Contains("stepd would retry a.busy#1 forever"));
}

TEST_CASE_METHOD(Shop, "H4: bad uses of set and submit and defer name the call and the remedy") {
  using Use = std::function<void(Flow&)>;
  const auto body_of = [](const Use& use) {
    return [=](Flow& flow) {
      use(flow);
      return json::value();
    };
  };
  const auto is_bug = [&](const Use& use, const std::string& message) {
    CHECK_THROWS_WITH(run(body_of(use)), Contains(message));
  };

  is_bug([](Flow& flow) { flow.set("", nullptr); }, "needs a name of 1 to 200 bytes");
  is_bug([](Flow& flow) { flow.set("a", NAN); }, R"(flow.set("a") cannot be recorded)");
  is_bug(
      [](Flow& flow) {
        flow.set("a", {{"b", INFINITY}});
      },
      R"(flow.set("a") cannot be recorded)");
  is_bug([](Flow& flow) { flow.set("a", flow.secret("k")); }, "pass secrets only to steps");
  is_bug([](Flow& flow) { flow.set("a", std::string(65'535, 'x')); }, "set a reference");
  is_bug(
      [](Flow& flow) {
        for (const char* name : {"a", "a", "b", "c", "d"}) flow.set(name, std::string(65'534, 'x'));
      },
      R"(flow.set("d") makes the function's values exceed)");
  is_bug([](Flow& flow) { flow.submit<pack>({}, {}, {.timeout = 1s}); }, "no option but id");
  is_bug([](Flow& flow) { flow.defer<ship>({}, {.within = 1s}); }, "remove the option");
  is_bug([](Flow& flow) { flow.defer<ship>({.id = "lost"}); }, "deferred step shop.ship#1 failed");
  is_bug(
      [](Flow& flow) {
        while (true) flow.defer<Reserve>();
      },
      "shop.reserve#101 exceeds");
}

}  // namespace workflow_test
