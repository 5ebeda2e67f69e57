// A plugin and its test kit, for the tests of workflow functions.
#pragma once

#include <catch2/catch.hpp>
#include <functional>
#include <stepd/testing/workflow_rehearsal.hpp>
#include <string>
#include <vector>

namespace workflow_test {

namespace json = boost::json;
using namespace std::chrono_literals;
using Catch::Contains;
using stepd::Flow;
using stepd::testing::Outcome;
using stepd::testing::WorkflowRehearsal;
using stepd::testing::WorkflowRun;
using Names = std::vector<std::string>;

struct Item {
  std::string id;
};
BOOST_DESCRIBE_STRUCT(Item, (), (id))
struct Shipped {
  int order = 0;
};
STEPD_MESSAGE(Shipped, "shop.shipped", order)

/// Refuses the item "none", and fails after it has reserved the item "half".
struct Reserve : stepd::SagaStep<Item, std::string> {
  explicit Reserve(Names* list) : stock(list) {}
  std::string execute(stepd::Context&, const Item& item) const {
    if (item.id == "none") throw stepd::Refused{"sold_out", "none is left", {{"left", 0}}};
    stock->push_back(item.id);
    if (item.id == "half") throw stepd::Failed{"broke", "it broke"};
    return "r-" + item.id;
  }
  void compensate(stepd::Context&, const Item& item, const std::optional<std::string>&) const {
    if (item.id == "stuck") throw stepd::Failed{"stuck", "it cannot be released"};
    std::erase(*stock, item.id);
  }
  Names* stock;
};

inline void ship(stepd::Context&, const Item& item) {
  if (item.id == "lost") throw stepd::Failed{"lost", "the carrier does not answer"};
}
struct Quote {
  int cents = 0;
  std::optional<int> discount;
};
BOOST_DESCRIBE_STRUCT(Quote, (), (cents, discount))
inline Quote quote(stepd::Context&) { return {.cents = 100, .discount = 5}; }
inline void unregistered(stepd::Context&) {}

inline std::string pack(Flow& flow, const Item& item) {
  flow.run<Reserve>({.id = "box"});
  return flow.run<Reserve>(item);
}

inline void give_up(Flow& flow, const Item& item) {
  try {
    flow.run<ship>(item);
  } catch (const stepd::StepInDoubt&) {
    flow.warning("it may have been shipped");
  }
  throw stepd::Failed{"gave_up", "it gives up"};
}

inline void review(Flow& flow, const Item& way) {
  const auto verdict = flow.start_event("verdict");
  flow.sleep(std::chrono::minutes(way.id == "loses" ? 100 : 1));
  if (way.id == "fails") flow.all(verdict, flow.start<Reserve>({.id = "none"}));
  if (way.id == "reads") flow.all(verdict);
}

using Body = std::function<json::value(Flow&)>;
inline Body& current_body() {
  static Body body;
  return body;
}
inline json::value order(Flow& flow) { return current_body()(flow); }

inline stepd::Plugin& described(stepd::Plugin& plugin, Names* stock) {
  plugin.saga<Reserve>("shop.reserve", stock);
  plugin.step<ship>("shop.ship");
  plugin.step<quote>("shop.quote");
  plugin.workflow<pack>("shop.pack");
  plugin.workflow<give_up>("shop.give_up");
  plugin.workflow<review>("shop.review");
  plugin.workflow<order>("shop.order");
  return plugin;
}

/// A plugin whose function shop.order has the body that the test gives it.
struct Shop {
  Names stock;
  stepd::Plugin plugin{"shop", "1"};
  WorkflowRehearsal kit{described(plugin, &stock), "shop.order"};

  WorkflowRun run(Body body) {
    current_body() = std::move(body);
    return kit.run();
  }
  stepd::testing::Ending replay(const std::string& history, Body body) {
    current_body() = std::move(body);
    return kit.replay(history);
  }
  /// Returns the first turn's answer.
  json::value first_answer(Body body, const std::string& turn = "{}") {
    current_body() = std::move(body);
    stepd::testing::Rehearsal call(plugin, "shop.order");
    call.record.turn = turn;
    const auto ending = call.execute(stepd::Nothing{});
    REQUIRE(ending.outcome == Outcome::suspended);
    return json::parse(ending.workflow_answer);
  }
};

inline Names states_of(const WorkflowRun& run) {
  Names states;
  for (const auto& operation : run.operations) states.push_back(operation.state);
  return states;
}

}  // namespace workflow_test
