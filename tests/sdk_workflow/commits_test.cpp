// Commits, error replies and continue_as_new in the C++ test kit.
#include <catch2/catch.hpp>
#include <optional>
#include <string>
#include <vector>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {
namespace {

struct Count {
  int count = 0;
};
BOOST_DESCRIBE_STRUCT(Count, (), (count))

struct Pay : stepd::SagaStep<stepd::Nothing> {
  static void execute(stepd::Context&, const stepd::Nothing&) {}
  static void compensate(stepd::Context&, const stepd::Nothing&,
                         const std::optional<stepd::Nothing>&) {}
};

void failing_till(Flow& flow) {
  flow.run<Pay>();
  const auto open = flow.start<Pay>();
  flow.commit();
  open.get();
  flow.reply("paid", 1);
  flow.reply("dropped", 2);
  flow.reply_error("declined", {"no_funds", "too little"});
  flow.reply("declined", 3);
  throw stepd::Refused{"closed", ""};
}

void counter(Flow& flow, const Count& start) {
  int count = start.count;
  for (; !flow.should_continue(); ++count) flow.run<Pay>();
  flow.run<Pay>();  // A replay has to see the flag turn at the same place.
  flow.continue_as_new(Count{count});
}

void nested_till(Flow& flow) { flow.workflow<failing_till>(); }

struct Tills {
  Tills() {
    plugin.saga<Pay>("shop.pay");
    plugin.workflow<failing_till>("shop.till");
    plugin.workflow<nested_till>("shop.nested");
    plugin.workflow<counter>("shop.counter");
  }
  stepd::Plugin plugin{"shop", "1"};
};

}  // namespace

TEST_CASE("H15: the kit undoes only what has ended after the last commit") {
  Tills tills;

  const WorkflowRun run = WorkflowRehearsal(tills.plugin, "shop.till").run();

  CHECK(run.compensated == std::vector<std::string>{"shop.pay#2"});
  CHECK(run.replies.empty());
  CHECK(run.error_replies ==
        json::object{{"declined", {{"code", "no_funds"}, {"message", "too little"}}}});
  CHECK_THROWS_WITH(WorkflowRehearsal(tills.plugin, "shop.nested").run(),
                    Catch::Contains("outermost function"));
}

TEST_CASE("I7: the kit reports the arguments with which an instance continues") {
  Tills tills;
  WorkflowRehearsal kit(tills.plugin, "shop.counter");
  kit.continue_after(3);
  CHECK_THROWS_WITH(kit.run(Count{}), Catch::Contains("only an instance"));

  const WorkflowRun run = kit.instance("ada").run(Count{10});

  CHECK(run.continued == json::object{{"count", 13}});
  CHECK(run.operations.size() == 4);
}

}  // namespace workflow_test
