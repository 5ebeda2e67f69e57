// What a cancel does to a function: its handlers, its destructors and their replays.
#include <exception>
#include <memory>
#include <stdexcept>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {
namespace {

Names names_of(const WorkflowRun& run) {
  Names names;
  for (const auto& operation : run.operations) names.push_back(operation.name);
  return names;
}

/// Releases a lock, which is the step shop.ship with this id.
class Lock {
 public:
  Lock(Flow& flow, std::string id, std::string item = {})
      : flow_(&flow), id_(std::move(id)), item_(std::move(item)) {}
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;
  ~Lock() { flow_->run<ship>({item_}, {.id = id_}); }

 private:
  Flow* flow_;
  std::string id_;
  std::string item_;
};

/// Runs a callback through Flow::cleanup.
struct Guard {
  Flow* flow;
  std::function<void()> callback;
  ~Guard() { flow->cleanup(callback); }
};

TEST_CASE_METHOD(Shop, "H17: a handler of the cancel runs steps before the compensations") {
  kit.cancel(1h);
  const Body body = [](Flow& flow) {
    const auto began = flow.now();
    const auto reserved = flow.start<Reserve>({.id = "a"});
    flow.defer<ship>();
    try {
      flow.all(reserved, flow.start_sleep(2h));
    } catch (const stepd::FlowCancelled& cancel) {
      flow.run<Reserve>({.id = reserved.get() + cancel.code + flow.uuid().substr(0, 0)});
      static_cast<void>(flow.start<quote>());
      flow.set("hours", (flow.now() - began) / 1h);
    }
    return json::value("ignored");
  };

  const WorkflowRun done = run(body);

  CHECK(done.ending.outcome == Outcome::cancelled);
  CHECK(states_of(done) == Names{"succeeded", "cancelled", "succeeded", "succeeded"});
  CHECK(stock == Names{"r-acancelled"});
  CHECK(done.compensated == Names{"shop.reserve#1"});
  CHECK(done.deferred == Names{"shop.ship#1"});
  CHECK(done.values == json::object{{"hours", 1}});
  CHECK(done.warnings.empty());
  CHECK(replay(done.history, body).code == "cancelled");
}

TEST_CASE_METHOD(Shop, "H17: guards release their locks however the function ends") {
  const std::string way = GENERATE("returns", "fails", "continues", "is cancelled", "swallows");
  if (way == "is cancelled" || way == "swallows") kit.cancel_during("wait.sleep#1");
  kit.instance("ada");

  const WorkflowRun done = run([&](Flow& flow) {
    const Lock outer(flow, "outer");
    const Guard guard{&flow, [&] { flow.run<ship>({}, {.id = flow.run<Reserve>({.id = "x"})}); }};
    const auto inner = std::make_unique<Lock>(flow, "inner");
    try {
      flow.sleep(1h);
    } catch (const stepd::Cancelled&) {
      if (way != "swallows") throw;
    }
    if (way == "fails") throw stepd::Refused{"no", "it gives up"};
    if (way == "continues") flow.continue_as_new();
    return json::value();
  });

  CHECK(names_of(done) == Names{"wait.sleep#1", "inner", "shop.reserve#1", "r-x", "outer"});
  CHECK(done.operations.back().state == "succeeded");
  CHECK(done.continued.has_value() == (way == "continues"));
  CHECK(done.ending.code == (way == "fails"                           ? "no"
                             : way == "returns" || way == "continues" ? ""
                                                                      : "cancelled"));
  CHECK(done.warnings.empty());
}

TEST_CASE_METHOD(Shop, "H17: a bug starts no guard's step, but an exception that is caught does") {
  const auto locked = [](Flow& flow) {
    const Lock lock(flow, "held");
    throw std::out_of_range("index");
  };

  const WorkflowRun caught = run([&](Flow& flow) {
    try {
      locked(flow);
    } catch (const std::out_of_range&) {
      flow.sleep(1s);
    }
    return json::value();
  });
  current_body() = [&](Flow& flow) { return locked(flow), json::value(); };
  stepd::testing::Rehearsal call(plugin, "shop.order");
  call.record.turn = "{}";
  const auto bug = call.execute(stepd::Nothing{});

  CHECK(names_of(caught) == Names{"held", "wait.sleep#1"});
  CHECK(bug.outcome == Outcome::retry);
  CHECK(bug.message == "std::out_of_range: index");
}

TEST_CASE_METHOD(Shop, "H17: a guard's failure fails the function, and its other guards run") {
  const Body body = [](Flow& flow) {
    const Lock outer(flow, "outer");
    const Lock inner(flow, "inner", "lost");
    flow.sleep(1h);
    return json::value();
  };

  const WorkflowRun returned = run(body);
  kit.cancel(1min);
  const WorkflowRun cancelled = run(body);

  CHECK(returned.ending.code == "lost");
  CHECK(states_of(returned) == Names{"succeeded", "in_doubt", "succeeded"});
  CHECK(states_of(cancelled) == Names{"cancelled", "in_doubt", "succeeded"});
  REQUIRE(cancelled.warnings.size() == 1);
  CHECK_THAT(cancelled.warnings[0], Contains("the clean-up of shop.order failed lost"));
}

TEST_CASE_METHOD(Shop, "H17: a callback in a destructor handles failures, and its bug is a bug") {
  struct Careful {
    Flow* flow;
    ~Careful() {
      flow->cleanup([this] {
        try {
          flow->run<Reserve>({.id = "none"});
        } catch (const stepd::StepFailed& error) {
          flow->set("error", error.code);
        }
      });
    }
  };

  const WorkflowRun done = run([](Flow& flow) {
    const Careful careful{&flow};
    return json::value();
  });

  CHECK(done.ending.outcome == Outcome::succeeded);
  CHECK(done.values == json::object{{"error", "sold_out"}});
  CHECK_THROWS_WITH(run([](Flow& flow) {
                      const Guard guard{&flow, [] { throw std::out_of_range("index"); }};
                      return json::value();
                    }),
                    Contains("std::out_of_range: index"));
}

TEST_CASE_METHOD(Shop, "H17: a cancel that meets a destructor ends the function after it") {
  const bool continues = GENERATE(false, true);
  kit.cancel_during("inner");

  const WorkflowRun done = run([&](Flow& flow) {
    const Lock outer(flow, "outer");
    {
      const Lock inner(flow, "inner");
      if (continues) flow.continue_as_new();
    }
    return json::value(flow.run<Reserve>({.id = "a"}));
  });

  CHECK(names_of(done) == Names{"inner", "outer"});
  CHECK(done.ending.outcome == Outcome::cancelled);
  REQUIRE(done.warnings.size() == 1);
  CHECK_THAT(done.warnings[0], Contains("has not run inner"));
}

TEST_CASE_METHOD(Shop, "H17: a loop that catches each failure starts no step after a cancel") {
  kit.cancel_during("shop.ship#2");

  const WorkflowRun done = run([](Flow& flow) {
    std::vector<std::exception_ptr> errors;
    for (int mail = 0; mail < 5; ++mail) {
      try {
        flow.run<ship>();
      } catch (...) {
        errors.push_back(std::current_exception());
      }
    }
    return json::value();
  });

  CHECK(states_of(done) == Names{"succeeded", "cancelled"});
  REQUIRE(done.warnings.size() == 1);
  CHECK_THAT(done.warnings[0], Contains("has not run shop.ship"));
}

TEST_CASE_METHOD(Shop, "H17: a sleep that cuts a clean-up short asks for attention") {
  kit.cancel(1min);

  const WorkflowRun done = run([](Flow& flow) {
    try {
      flow.event("never");
    } catch (const stepd::Cancelled&) {
      flow.sleep(1s);
      flow.run<ship>();
    }
    return json::value();
  });

  REQUIRE(done.warnings.size() == 1);
  CHECK_THAT(done.warnings[0], Contains("has not run wait.sleep"));
}

TEST_CASE_METHOD(Shop, "H17: any other wait raises the cancel again, but not for ever") {
  kit.cancel(1min);
  int raises = 0;

  const WorkflowRun done = run([&](Flow& flow) -> json::value {
    const Lock lock(flow, "unlock");
    const auto stopped = flow.start_sleep(1h);
    for (raises = 0;; ++raises) {
      try {
        if (raises % 4 == 0) stopped.get();
        if (raises % 4 == 1) flow.event("never");
        if (raises % 4 == 2) flow.first(stopped, stopped);
        if (raises % 4 == 3) static_cast<void>(flow.next(stopped));
      } catch (const stepd::Cancelled&) {
        stopped.cancel();
      }
    }
  });

  CHECK(raises == 1000);
  CHECK(states_of(done) == Names{"cancelled", "succeeded"});
  CHECK(done.warnings.empty());
}

TEST_CASE_METHOD(Shop, "H17: a cancel drops queued and unsent operations") {
  const bool is_portion = GENERATE(false, true);
  const Body body = [&](Flow& flow) {
    const Lock outer(flow, "outer");
    const Lock inner(flow, "inner");
    std::vector<stepd::Operation<void>> timers;
    while (timers.size() < (is_portion ? 3 : 1002)) timers.push_back(flow.start_sleep(1h));
    return json::value(flow.all(timers).size());
  };
  json::array recorded = first_answer(body).at("start").as_array();
  if (is_portion) recorded.resize(1);
  const json::object cancel{{"after", 0}, {"operations", recorded.size()}, {"more", is_portion}};
  const auto answer_after = [&](const json::array& results) {
    return first_answer(body, json::serialize(json::object{{"operations", recorded.size()},
                                                           {"history", {{"operations", recorded}}},
                                                           {"results", results},
                                                           {"cancel", cancel}}));
  };

  const json::value first = answer_after({});
  recorded.push_back(first.at("start").at(0));
  const json::object result{{"operation", recorded.size() - 1}, {"state", "succeeded"}};
  const json::value second = answer_after(json::array(1, result));

  CHECK(first.at("start").as_array().size() == 1);
  CHECK(first.at("cleans_up") == true);
  CHECK(recorded.back().at("name") == "inner");
  CHECK(second.at("start").at(0).at("name") == "outer");
  CHECK(second.at("discard") == json::array());
}

TEST_CASE_METHOD(Shop, "H17: a changed clean-up does not fit its history") {
  kit.cancel(1min);
  const auto version = [](const char* id) {
    return [id](Flow& flow) {
      const Lock lock(flow, id);
      flow.sleep(1h);
      return json::value();
    };
  };

  CHECK_THROWS_WITH(replay(run(version("old")).history, version("new")),
                    Contains("starts new where the history has old"));
}

void locked(Flow& flow) {
  const Lock lock(flow, "unlock");
  flow.sleep(2h);
}
void impatient(Flow& flow) { flow.first(flow.start_workflow<locked>(), flow.start_sleep(1h)); }

TEST_CASE("H17: a sub-workflow that loses a race cleans up") {
  stepd::Plugin plugin("shop", "1");
  plugin.step<ship>("shop.ship");
  plugin.workflow<locked>("shop.locked");
  plugin.workflow<impatient>("shop.impatient");

  const WorkflowRun done = WorkflowRehearsal(plugin, "shop.impatient").run();

  CHECK(done.ending.outcome == Outcome::succeeded);
  CHECK(done.operations.back().name == "shop.locked#1/unlock");
}

}  // namespace
}  // namespace workflow_test
