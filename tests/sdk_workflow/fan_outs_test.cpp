// Flow::next and Flow::map, and the steps that a function forgets to wait for.
#include <boost/json/value_from.hpp>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {
namespace {

TEST_CASE_METHOD(Shop, "H4: a function that ends waits for its forgotten steps, but not timers") {
  const bool continues = GENERATE(false, true);
  kit.instance("ada").takes("shop.reserve", 1h);
  const auto forgetting = [&](const char* item) -> Body {
    return [&, item](Flow& flow) {
      flow.run<Reserve>({.id = "a"});
      static_cast<void>(flow.start_sleep(24h));
      static_cast<void>(flow.start<Reserve>({.id = item}));
      flow.start<Reserve>({.id = "cancelled"}).cancel();
      if (continues) flow.continue_as_new();
      return json::value();
    };
  };

  const WorkflowRun done = run(forgetting("b"));
  const WorkflowRun failed = run(forgetting("none"));

  CHECK(states_of(done) == Names{"succeeded", "cancelled", "succeeded", "cancelled"});
  CHECK(done.continued.has_value() == continues);
  CHECK(done.elapsed == 2h);
  CHECK(failed.ending.code == "sold_out");
  CHECK_THAT(failed.ending.message, Contains("has never awaited shop.reserve#2"));
  CHECK(failed.compensated == Names{"shop.reserve#1"});
}

TEST_CASE_METHOD(Shop, "H4: cancelling a step that has failed handles its failure") {
  const WorkflowRun done = run([](Flow& flow) {
    auto sold_out = flow.start<Reserve>({.id = "none"});
    flow.sleep(1h);
    return sold_out.cancel();
  });

  CHECK(done.ending.output == "false");
}

TEST_CASE_METHOD(Shop, "H2: next gives the earliest result, and neither cancels nor throws") {
  kit.takes("shop.quote", 1h);

  const WorkflowRun done = run([](Flow& flow) {
    const auto slow = flow.start<quote>();
    const auto sold_out = flow.start<Reserve>({.id = "none"});
    const auto timer = flow.start_sleep(1min);
    flow.set("first", flow.next(slow, timer, sold_out));
    flow.set("second", flow.next(slow, timer));
    flow.set("again", flow.next(timer, sold_out));
    flow.set("last", flow.next(std::vector{slow}));
    return json::value();
  });

  CHECK(done.values == json::object{{"first", 2}, {"second", 1}, {"again", 1}, {"last", 0}});
  CHECK(done.ending.code == "sold_out");
  CHECK_THROWS_WITH(run([](Flow& flow) { return flow.next(); }), Contains("an empty list"));
}

TEST_CASE_METHOD(Shop, "E12: an event passes a wait that has only lost in next") {
  // The event comes during a race, or between two.
  kit.event("approve", 7, GENERATE(150min, 210min));

  const WorkflowRun done = run([](Flow& flow) {
    for (int round = 0; round < 5; ++round) {
      const auto approval = flow.start_any_event({"reject", "approve"});
      if (flow.next(approval, flow.start_sleep(1h)) == 0) return approval.get().data;
      flow.sleep(1h);
    }
    return json::value();
  });

  CHECK(done.ending.output == "7");
}

TEST_CASE_METHOD(Shop, "H19: the wait that next has chosen uses up its event") {
  kit.event("tick", 1, 1min).event("tick", 2, 2min);

  const WorkflowRun done = run([](Flow& flow) {
    int ticks = 0;
    while (ticks < 5 && flow.next(flow.start_event("tick"), flow.start_sleep(1h)) == 0) ++ticks;
    return ticks;
  });

  CHECK(done.ending.output == "2");
}

TEST_CASE_METHOD(Shop, "E12: a lost wait can be reused, also after it was discarded") {
  kit.event("tick", 1, 3h).event("tick", 2, 4h);

  const WorkflowRun done = run([](Flow& flow) {
    const auto lost = flow.start_event<int>("tick");
    static_cast<void>(flow.next(lost, flow.start_sleep(1h)));
    static_cast<void>(flow.next(lost, flow.start_sleep(1h)));
    return json::value{flow.event<int>("tick").data, flow.next(lost), lost.get().data};
  });

  CHECK(done.ending.output == "[1,0,2]");
  CHECK(states_of(done) == Names{"cancelled", "succeeded", "succeeded", "succeeded", "succeeded"});
}

TEST_CASE_METHOD(Shop, "H1: a map is one operation, whose digest ignores parallel") {
  const auto operation = [&](std::size_t parallel) {
    const Body body = [=](Flow& flow) {
      flow.map<ship>({{"a"}, {"b"}}, {.parallel = parallel, .timeout = 1s, .within = 1h});
      return json::value();
    };
    return first_answer(body).at("start").at(0).as_object();
  };

  json::object three = operation(3);

  CHECK(three.at("digest") == operation(4).at("digest"));
  three.erase("digest");
  CHECK(three == json::parse(R"({"name": "map shop.ship#1", "step": "shop.ship",
    "args": {"items": [{"id": "a"}, {"id": "b"}]}, "map": {"parallel": 3},
    "timeout": "1s", "within": "1h"})"));
}

TEST_CASE_METHOD(Shop, "H6: a map runs so many items at a time, and returns outputs in order") {
  kit.takes("shop.reserve", 1h);

  const WorkflowRun done = run([](Flow& flow) {
    const std::vector<Item> items{{"a"}, {"b"}, {"c"}};
    return json::value{json::value_from(flow.map<Reserve>(items, {.parallel = 2})),
                       flow.map<pack>(items).at(2), flow.map("shop.ship", {}).size(),
                       flow.map_workflow<std::string>("shop.pack", items).at(1)};
  });

  CHECK(done.ending.output == R"([["r-a","r-b","r-c"],"r-c",0,"r-b"])");
  CHECK(done.elapsed == 6h);
}

TEST_CASE_METHOD(Shop, "H6: a map's first failure stops the rest and undoes the finished items") {
  const WorkflowRun done = run([](Flow& flow) {
    return flow.map<Reserve>({{"a"}, {"none"}, {"c"}}, {.parallel = 1}).size();
  });

  CHECK(done.ending.code == "sold_out");
  CHECK(states_of(done) == Names{"failed", "succeeded", "failed"});
  CHECK(done.compensated == Names{"map shop.reserve#1/0"});
  CHECK(stock.empty());
}

TEST_CASE_METHOD(Shop, "H4: a map takes 100,000 items, and refuses more, and secrets") {
  const auto mapping = [](std::size_t count, std::size_t parallel, bool has_secret) -> Body {
    return [=](Flow& flow) {
      const std::vector<Item> items(count, {has_secret ? flow.secret("key") : "a"});
      return flow.map<Reserve>(items, {.parallel = parallel}).size();
    };
  };

  const json::value answer = first_answer(mapping(100'000, 1000, false));

  CHECK(answer.at_pointer("/start/0/args/items").as_array().size() == 100'000);
  CHECK_THROWS_WITH(run(mapping(100'001, 1, false)), Contains("at most 100000"));
  CHECK_THROWS_WITH(run(mapping(1, 0, false)), Contains("from 1 to 1000"));
  CHECK_THROWS_WITH(run(mapping(1, 1, true)), Contains("contains flow.secret()"));
}

}  // namespace
}  // namespace workflow_test
