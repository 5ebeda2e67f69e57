// Workflow functions of the C++ SDK, driven through the ABI by the test kit.
#include <catch2/catch.hpp>
#include <cmath>
#include <ctime>
#include <functional>
#include <random>
#include <stepd/testing/workflow_rehearsal.hpp>
#include <string>
#include <vector>

#include "tests/sdk_workflow/shop.hpp"

STEPD_SHIFT_CLOCKS()

namespace workflow_test {

json::value reserve_and_ship(Flow& flow) {
  const std::string reservation = flow.run<Reserve>({.id = "a"});
  flow.run<Reserve>({.id = "b"});
  flow.run<ship>({.id = reservation});
  return json::value(reservation);
}

TEST_CASE_METHOD(Shop, "a workflow function and a step cannot be rehearsed as each other") {
  CHECK(stepd::testing::Rehearsal(plugin, "shop.pack").run(Item{"a"}).code == "no_turn");
  CHECK_THROWS_WITH(WorkflowRehearsal(plugin, "shop.ship"), Contains("no workflow function"));
}

TEST_CASE_METHOD(Shop, "H2: a function runs each step once and logs each line once") {
  const auto done = run([](Flow& flow) {
    flow.info("started");
    const auto began = flow.now();
    flow.sleep(48h);
    const auto output = reserve_and_ship(flow);
    const std::string id = flow.publish(Shipped{7}, {.id = "m-7"});
    flow.warning("ended");
    return json::value{output, id, (flow.now() - began) / 1h, flow.job_id(), flow.tenant()};
  });

  CHECK(done.ending.output == R"(["r-a","m-7",48,"job-1","default"])");
  CHECK(stock == Names{"a", "b"});
  CHECK(done.operations.at(2).name == "shop.reserve#2");
  CHECK(done.operations.at(4).args == R"({"body":{"order":7},"type":"shop.shipped","id":"m-7"})");
  CHECK(done.log.size() == 2);
  CHECK(done.elapsed == 48h);
}

TEST_CASE_METHOD(Shop, "H1: options and secrets reach the host beside the arguments") {
  const auto answer = first_answer([](Flow& flow) {
    return flow.run("mail.send", {{"id", 1}, {"a/b", {flow.secret("key"), "text"}}},
                    {.id = "mail",
                     .retry = {.attempts_max = 2, .initial = 1s},
                     .timeout = 5min,
                     .heartbeat = 10s,
                     .compensate = flow.compensation<ship>({.id = "back"}, {.timeout = 1s})});
  });

  auto operation = answer.at("start").at(0).as_object();
  operation.erase("digest");
  CHECK(operation == json::parse(R"({"name": "mail", "step": "mail.send",
    "args": {"id": 1, "a/b": [null, "text"]}, "secrets": {"/a~1b/0": "key"},
    "retry": {"attempts_max": 2, "initial": "1s"}, "timeout": "5m", "heartbeat": "10s",
    "compensate": {"step": "shop.ship", "args": {"id": "back"}, "timeout": "1s"}})"));
}

TEST_CASE_METHOD(Shop, "H3: digests and random numbers are stable across builds") {
  const auto digest = [&](const json::object& arguments) {
    const auto answer = first_answer([&](Flow& flow) { return flow.run("a.b", arguments); });
    return answer.at("start").at(0).at("digest");
  };
  const Body draw = [](Flow& flow) { return json::value{flow.uuid(), flow.uuid(), flow.random()}; };

  CHECK(digest({{"a", 1}, {"b", 2}}) == "4be8ae96308382f0");
  CHECK(digest({{"b", 2}, {"c", nullptr}, {"a", 1}}) == "4be8ae96308382f0");
  CHECK(digest({{"a", 1}, {"b", 3}}) != "4be8ae96308382f0");
  const auto drawn = run(draw).ending.output;
  CHECK(drawn ==
        R"(["97065af9-fd3d-4ab3-8a52-4be87fcb1b75","2722f66a-0090-4d99-aad4-1bdd640d2bf7",)"
        "0.5175184264919984]");
  kit.surroundings.job_id = "job-2";
  CHECK(run(draw).ending.output != drawn);
}

TEST_CASE_METHOD(Shop, "H2: a function that swallows the suspension stays suspended") {
  const auto done = run([](Flow& flow) -> json::value {
    try {
      return json::value(flow.run<Reserve>({.id = "a"}));
    } catch (...) {
      flow.error("swallowed");
    }
    try {
      flow.run<Reserve>({.id = "wrong"});
    } catch (...) {
      throw stepd::Refused{"wrong", "it gives up"};
    }
    return "wrong";
  });

  CHECK(done.ending.output == R"("r-a")");
  CHECK(stock == Names{"a"});
  CHECK(done.log.empty());
}

TEST_CASE_METHOD(Shop, "H4: StepFailed can be caught and does not catch StepInDoubt") {
  const auto done = run([](Flow& flow) -> json::value {
    json::array caught;
    for (const char* id : {"none", "half"}) {
      try {
        flow.run<Reserve>({.id = id});
      } catch (const stepd::StepFailed& error) {
        caught.push_back({error.operation, error.code, error.message, error.details});
      }
    }
    flow.run<Reserve>({.id = json::serialize(caught)});
    try {
      flow.run<ship>({.id = "lost"});
    } catch (const stepd::StepFailed&) {
      return "wrong";
    }
    return {};
  });

  CHECK(json::parse(json::parse(done.operations.at(2).args).at("id").as_string()) ==
        json::parse(
            R"([["shop.reserve#1", "sold_out", "none is left", {"left": 0}],
          ["shop.reserve#2", "broke", "it broke", {}]])"));
  CHECK(done.ending.sentence() == "failed lost: the carrier does not answer");
  CHECK(done.ending.workflow_answer == R"({"discard":[],"failed":3})");
  CHECK(done.compensated == Names{"shop.reserve#2", "shop.reserve#3"});
  CHECK(stock.empty());
}

TEST_CASE_METHOD(Shop, "H4: a sub-workflow is in doubt if one of its operations was") {
  const auto done = run([](Flow& flow) -> json::value {
    try {
      flow.workflow<give_up>({.id = "a"});
    } catch (const stepd::StepFailed&) {
      flow.workflow<give_up>({.id = "lost"});
    }
    return {};
  });

  CHECK(states_of(done) == Names{"failed", "succeeded", "in_doubt", "in_doubt"});
  CHECK(done.ending.code == "gave_up");
}

TEST_CASE_METHOD(Shop, "H4: a function that returns names the results that it has not taken") {
  const json::value first = first_answer([](Flow& flow) {
    const auto a = flow.start<Reserve>({.id = "a"});
    static_cast<void>(flow.start_sleep(1s));
    return json::value(a.get());
  });
  const auto result = [](int number) {
    return json::object{{"operation", number}, {"state", "succeeded"}, {"output", "r"}};
  };
  json::array recorded;
  for (const json::value& each : first.at("start").as_array()) {
    recorded.push_back(json::object{{"name", each.at("name")}, {"digest", each.at("digest")}});
  }
  stepd::testing::Rehearsal call(plugin, "shop.order");
  call.record.turn =
      json::serialize(json::object{{"operations", 2},
                                   {"results", json::array{result(0), result(1)}},
                                   {"history", json::object{{"operations", recorded}}}});

  const auto ending = call.execute(stepd::Nothing{});

  CHECK(ending.outcome == Outcome::succeeded);
  CHECK(ending.workflow_answer == R"({"discard":[1]})");
}

TEST_CASE_METHOD(Shop, "H4: all returns outputs in order and rollback is last settled first") {
  kit.stub<Item>(
      "slow.echo", [](const Item& item) { return item.id; }, [] {});
  kit.takes("slow.echo", 1h);

  const auto done = run([](Flow& flow) -> json::value {
    const auto slow = flow.start<std::string>("slow.echo", Item{"s"});
    const auto [echo, reserved] = flow.all(slow, flow.start<Reserve>({.id = "a"}));
    const auto list = flow.all(std::vector{flow.start<Reserve>({.id = "b"}), slow});
    throw stepd::Refused{"no", echo + " " + reserved + " " + list[0] + " " + list[1]};
  });
  const auto failed = run([](Flow& flow) {
    const auto timer = flow.start_sleep(1h);
    flow.all(timer, flow.start<Reserve>({.id = "none"}));
    return json::value();
  });

  CHECK(done.ending.sentence() == "refused no: s r-a r-b s");
  CHECK(done.compensated == Names{"shop.reserve#2", "slow.echo#1", "shop.reserve#1"});
  CHECK(failed.ending.code == "sold_out");
  CHECK(states_of(failed) == Names{"cancelled", "failed"});
}

TEST_CASE_METHOD(Shop, "H2: first takes the first success and discards the others") {
  const auto done = run([](Flow& flow) {
    const std::vector list{flow.start<Reserve>({.id = "none"}), flow.start<Reserve>({.id = "a"}),
                           flow.start<Reserve>({.id = "b"})};
    list[2].get();
    const auto winner = flow.first(list);
    const auto approval = flow.start_event<int>("approve");
    const auto timeout = flow.first(approval, flow.start_sleep(1h));
    return json::value{winner.index, winner.output, timeout.index()};
  });
  const auto failed = run([](Flow& flow) {
    const auto sold_out = flow.start<Reserve>({.id = "none"});
    return json::value(flow.first(sold_out, flow.start<Reserve>({.id = "half"})).index());
  });

  CHECK(done.ending.output == R"([1,"r-a",1])");
  CHECK(states_of(done) == Names{"failed", "succeeded", "undone", "cancelled", "succeeded"});
  CHECK(stock == Names{"a"});
  CHECK(failed.ending.code == "broke");
}

TEST_CASE_METHOD(Shop, "H6 E12 E13: the older event wins and the others stay available") {
  kit.event("old", 1, 0h).event("new", 2, 0h).event("last", 3, 0h);
  const auto done = run([](Flow& flow) {
    const std::vector waits{flow.start_event<int>("new"), flow.start_event<int>("old"),
                            flow.start_event<int>("last")};
    auto open = flow.start_event<int>("last");
    return json::value{flow.first(waits).index, flow.event<int>("new").data, open.get().data};
  });
  CHECK(done.ending.output == "[1,2,3]");
}

TEST_CASE_METHOD(Shop, "H6 E12: a function that ends returns the event that it has not read") {
  const std::string way = GENERATE("reads", "returns", "fails", "loses");
  kit.event("verdict", 1, 0h);
  const auto done = run([&](Flow& flow) {
    flow.first(flow.start_workflow<review>({way}), flow.start_sleep(1h));
    return json::value(flow.event("verdict", 1h).has_value());
  });
  CHECK(done.ending.output == (way == "reads" ? "false" : "true"));
}

TEST_CASE_METHOD(Shop, "H6 E12: a loser keeps the event that the function has read") {
  kit.event("old", 1, 0h).event("new", 2, 0h);
  const auto done = run([](Flow& flow) {
    const std::vector waits{flow.start_event<int>("old"), flow.start_event<int>("new")};
    waits[1].get();
    return json::value{flow.first(waits).index, flow.event("new", 1h).has_value()};
  });
  CHECK(done.ending.output == "[0,false]");
}

TEST_CASE_METHOD(Shop, "H6: events arrive in simulated time") {
  kit.event("approve", Item{"ada"}, 3h);

  const auto done = run([](Flow& flow) {
    const bool is_early = flow.event("approve", 1h).has_value();
    const auto event = flow.event<Item>("approve");
    return json::value{is_early, event.id, event.data.id, event.at == flow.now()};
  });

  CHECK(done.ending.output == R"([false,"event-1","ada",true])");
  CHECK(done.elapsed == 3h);
  CHECK_THROWS_WITH(run([](Flow& flow) { return flow.event("other").data; }),
                    Contains("waits forever for wait.event#1") && Contains("other"));
}

TEST_CASE_METHOD(Shop, "H6: every operation fails in turn and its rollback runs") {
  Names recalled;
  kit.stub<Item>("mail.recall", [&](const Item& item) { recalled.push_back(item.id); });
  kit.secret("key", "s3cret").before_each_run([&] { stock.clear(); });
  current_body() = [](Flow& flow) {
    flow.workflow<pack>({.id = "a"});
    flow.run<ship>({}, {.compensate = flow.compensation("mail.recall", Item{flow.secret("key")})});
    return flow.workflow("shop.pack", Item{"b"}, {.id = "last"});
  };

  const auto runs = kit.rollbacks({}, [&](const WorkflowRun& one) {
    CHECK(one.ending.code == "injected");
    CHECK(stock.empty());
  });

  REQUIRE(runs.size() == 7);
  CHECK(runs.back().failed_operation == "last/shop.reserve#2");
  CHECK(runs.back().compensated == Names{"last/shop.reserve#1", "shop.ship#1",
                                         "shop.pack#1/shop.reserve#2",
                                         "shop.pack#1/shop.reserve#1"});
  CHECK(recalled == Names(3, "s3cret"));
  CHECK(kit.fail("shop.ship#1", "closed").run().ending.code == "closed");

  current_body() = [](Flow& flow) {
    flow.run<Reserve>({.id = "stuck"});
    return flow.run("wait.sleep", {{"time", "1s"}});
  };
  CHECK_THROWS_WITH(kit.rollbacks(),
                    Contains("when wait.sleep#1 fails: the compensation of shop.reserve#1 failed"));
}

TEST_CASE_METHOD(Shop, "H6: the kit finds clocks and random numbers") {
  const auto today = [] {
    const auto now = std::chrono::floor<std::chrono::days>(std::chrono::system_clock::now());
    return std::to_string(now.time_since_epoch().count());
  };
  int calls = 0;
  const std::vector<Body> bodies{
      [&](Flow& flow) { return json::value(flow.run<Reserve>({.id = today()}, {.id = "fixed"})); },
      [](Flow&) { return json::value(std::time(nullptr) / 86'400); },
      [](Flow&) { return json::value(std::random_device()()); },
      [&](Flow& flow) {
        if (++calls % 9 == 0) flow.sleep(1s);
        return reserve_and_ship(flow);
      }};

  for (const Body& body : bodies) {
    CHECK_THROWS_WITH(run(body), Contains("random numbers from the flow"));
  }
}

TEST_CASE_METHOD(Shop, "H3: changed code continues or is reported with both operations") {
  const std::string history = run(reserve_and_ship).history;
  const auto refuses = [&](const Body& body, const std::string& difference) {
    CHECK_THROWS_WITH(replay(history, body),
                      Contains("workflow_changed: the function " + difference));
  };

  refuses([](Flow& flow) { return flow.run("shop.reserve"); },
          "starts shop.reserve#1 with other arguments");
  refuses([](Flow& flow) { return flow.run("mail.send"); },
          "starts mail.send#1 where the history has shop.reserve#1");
  refuses([](Flow& flow) { return flow.run("shop.ship", Item{"r-a"}); },
          "waits for shop.ship#1 where the history has shop.reserve#1");
  refuses([](Flow& flow) { return flow.run("shop.reserve", Item{"a"}); },
          "returns where the history has shop.reserve#2");
  refuses([](Flow&) -> json::value { throw stepd::Refused{"no", "never"}; }, "fails (no: never)");
  const auto patched = replay(history, [](Flow& flow) {
    if (flow.patched("early")) flow.sleep(1s);
    reserve_and_ship(flow);
    return json::value{flow.patched("early"), flow.patched("late")};
  });
  CHECK(patched.output == "[false,true]");
  CHECK_THROWS_WITH(kit.replay("{}"), Contains("stepctl job operations"));
}

TEST_CASE_METHOD(Shop, "H3: an id lets arguments change and a race must keep its losers") {
  const auto race = [](const char* item, bool discards) {
    return [=](Flow& flow) {
      const auto timer = flow.start_sleep(flow.patched("long") ? 2h : 1h);
      const auto reserved = flow.start<Reserve>({.id = item}, {.id = "reserve"});
      discards ? void(flow.first(timer, reserved)) : timer.get();
      return flow.run("shop.ship", Item{});
    };
  };
  const std::string raced = run(race("a", true)).history;
  const std::string waited = run(race("a", false)).history;

  CHECK(replay(raced, race("b", true)).outcome == Outcome::succeeded);
  CHECK_THROWS_WITH(replay(raced, race("a", false)), Contains("history discards wait.sleep#1"));
  CHECK_THROWS_WITH(replay(waited, race("a", true)), Contains("function discards wait.sleep#1"));
}

TEST_CASE_METHOD(Shop, "H4: bad input is a bug that names the operation and rolls nothing back") {
  const auto is_bug = [&](const std::function<void(Flow&)>& body, const std::string& message) {
    stock.clear();
    CHECK_THROWS_WITH(run([&](Flow& flow) {
                        flow.run<Reserve>({.id = "a"}, {.id = "one"});
                        body(flow);
                        return json::value();
                      }),
                      Contains(message));
    CHECK(stock == Names{"a"});
  };
  using Ratio = std::map<std::string, double>;

  is_bug([](Flow& flow) { flow.sleep(1s, {.id = "one"}); }, R"(two operations have the id "one")");
  is_bug([](Flow& flow) { flow.sleep(1s, {.id = "a#1"}); }, R"(the id "a#1" of wait.sleep)");
  is_bug([](Flow& flow) { flow.sleep(1s, {.id = "\xff"}); }, "names in UTF-8");
  is_bug([](Flow& flow) { flow.run<ship>({.id = "\xff"}); }, "arguments of operation shop.ship#1");
  is_bug([](Flow& flow) { flow.run("a.b", Ratio{{"r", NAN}}); }, "/r: must be a finite number");
  is_bug([](Flow& flow) { flow.run("a.b", 5); }, "must be an object");
  is_bug([](Flow& flow) { flow.run<int>("shop.ship", Item{}); }, "result of operation shop.ship#1");
  is_bug([](Flow& flow) { flow.run<unregistered>(); }, "does not register");
  is_bug([](Flow& flow) { flow.run("a.b"); }, R"(add stub("a.b")");
  is_bug([](Flow& flow) { flow.run<ship>({"x" + flow.secret("k")}); }, "must be a whole value");
  is_bug([](Flow& flow) { flow.workflow("w", {}, {.timeout = 1s}); },
         "operation w#1 is a workflow");
  is_bug([](Flow& flow) { flow.workflow<pack>({}, {.compensate = flow.compensation<ship>()}); },
         "remove its compensate");
  is_bug([](Flow& flow) { flow.first(std::vector<stepd::Operation<void>>{}); }, "an empty list");
  is_bug([](Flow& flow) { static_cast<void>(flow.patched("")); }, "bad_patch");
  is_bug([](Flow&) { throw stepd::BadValue("/x", "is odd"); }, "exception: stepd::BadValue");
  is_bug([](Flow&) { throw stepd::Suspended{}; }, "throw stepd::Refused");
  is_bug(
      [](Flow& flow) {
        const auto late = flow.start_sleep(1h);
        flow.first(late, flow.start_sleep(1s));
        late.get();
      },
      "wait.sleep#1 was cancelled, or lost in first()");
  is_bug(
      [](Flow& flow) {
        while (true) static_cast<void>(flow.start_sleep(1s));
      },
      "shop.order exceeds the limit of 10000 operations");
  CHECK_THROWS_WITH(run([](Flow& flow) { return json::value(flow.secret("k")); }),
                    Contains("the output contains flow.secret()"));
  CHECK_THROWS_WITH(run([](Flow&) { return json::value("\xff"); }), Contains("bad_output"));
}

}  // namespace workflow_test
